# The functions that declare tests: quorate_tests() for GoogleTest, quorate_fuzzer() for a decoder,
# quorate_bench() for a micro benchmark and quorate_script_test() for any other command.

find_package(GTest REQUIRED)
include(GoogleTest)

# Debian's interpreter is preferred to the first one in PATH, because scripts/setup installs modules for it.
find_program(QUORATE_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH)
find_program(QUORATE_PYTHON python3 REQUIRED)

# These flags apply to test code only, after all other flags. Sanitized builds compile it with -O0, which takes a
# quarter of the time, except for CPU-bound targets with the property QUORATE_BUSY.
add_library(quorate_test_flags INTERFACE)
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  # GoogleTest's macros guard against a dangling else, so an `if` before them needs no braces.
  target_compile_options(quorate_test_flags INTERFACE -Wno-dangling-else)
endif()
if(QUORATE_SANITIZE)
  target_compile_options(quorate_test_flags INTERFACE $<$<NOT:$<BOOL:$<TARGET_PROPERTY:QUORATE_BUSY>>>:-O0>)
  if(QUORATE_SANITIZE MATCHES undefined)
    target_compile_options(quorate_test_flags INTERFACE -fno-sanitize=undefined)
  endif()
endif()

# quorate_tests(<directory> LINKS <targets>…): builds the GoogleTest executable <directory>_tests from
# tests/<directory>/, without its main.cc. Each suite is one ctest test, because starting a process for each case would
# take as long as the cases. The environment variable QUORATE_SERVER holds the server's path.
function(quorate_tests name)
  cmake_parse_arguments(TESTS "" "" "LINKS" ${ARGN})
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/${name}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
  if(QUORATE_TESTS STREQUAL threads)
    # ThreadSanitizer cannot find anything in tests that run on the simulator's single thread.
    foreach(source ${sources})
      file(STRINGS ${source} threads REGEX "std::thread|make_worker_thread|UvLoop" LIMIT_COUNT 1)
      if(NOT threads)
        list(REMOVE_ITEM sources ${source})
      endif()
    endforeach()
  endif()
  if(NOT sources)
    return()
  endif()
  add_executable(${name}_tests ${sources})
  target_include_directories(${name}_tests PRIVATE ${CMAKE_SOURCE_DIR}/src
    ${CMAKE_SOURCE_DIR}/tests)
  target_link_libraries(${name}_tests PRIVATE ${TESTS_LINKS} GTest::gmock GTest::gtest_main quorate_test_flags)
  set_target_properties(${name}_tests PROPERTIES UNITY_BUILD ${QUORATE_UNITY} UNITY_BUILD_BATCH_SIZE 16)
  if(TARGET quorate-server)
    add_dependencies(${name}_tests quorate-server)
  endif()
  set(suites "")
  foreach(source ${sources})
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${source})
    file(STRINGS ${source} cases REGEX "^(TYPED_)?TEST(_[FP])?\\(")
    list(TRANSFORM cases REPLACE "^[A-Z_]+\\(([A-Za-z0-9_]+).*" "\\1")
    list(APPEND suites ${cases})
  endforeach()
  list(REMOVE_DUPLICATES suites)
  set(cost 0)
  if(name MATCHES "sim|server")
    set(cost 1)  # Long tests start first, so that none runs alone at the end.
  endif()
  foreach(suite ${suites})
    set(test ${QUORATE_TEST_PREFIX}${name}.${suite})
    add_test(NAME ${test} COMMAND ${name}_tests --gtest_filter=${suite}.*:*/${suite}.*:${suite}/*)
    set_tests_properties(${test} PROPERTIES LABELS ${name} COST ${cost} FAIL_REGULAR_EXPRESSION "Running 0 tests"
      ENVIRONMENT QUORATE_SERVER=${CMAKE_BINARY_DIR}/quorate-server)
  endforeach()
endfunction()

# quorate_fuzzer(<source> LINKS <targets>…): builds tests/fuzz/<name>_fuzzer.cc, with QUORATE_FUZZERS as a
# libFuzzer program. In every build a test feeds it the seeds of tests/fuzz/corpus/<name>/.
function(quorate_fuzzer source)
  cmake_parse_arguments(FUZZER "" "" "LINKS" ${ARGN})
  get_filename_component(fuzzer ${source} NAME_WE)
  string(REGEX REPLACE "_fuzzer$" "" name ${fuzzer})
  set(corpus ${CMAKE_SOURCE_DIR}/tests/fuzz/corpus/${name})
  add_executable(${fuzzer} ${source})
  target_include_directories(${fuzzer} PRIVATE ${CMAKE_SOURCE_DIR}/src ${CMAKE_SOURCE_DIR}/tests)
  target_link_libraries(${fuzzer} PRIVATE ${FUZZER_LINKS})
  if(QUORATE_FUZZERS)
    target_link_options(${fuzzer} PRIVATE -fsanitize=fuzzer)
    set(arguments -runs=0 ${corpus})
  else()
    target_sources(${fuzzer} PRIVATE ${CMAKE_SOURCE_DIR}/tests/fuzz/corpus_driver.cc)
    set(arguments ${corpus})
    if(name STREQUAL peer_services)
      list(APPEND arguments 1)  # Few runs, because each one starts a whole node.
    elseif(name STREQUAL commands)
      list(APPEND arguments 16)  # Few runs, because each one executes many commands.
    endif()
  endif()
  set_target_properties(${fuzzer} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/fuzzers)
  add_dependencies(fuzzers ${fuzzer})
  add_test(NAME ${QUORATE_TEST_PREFIX}fuzz.${name}.corpus COMMAND ${fuzzer} ${arguments})
  set_tests_properties(${QUORATE_TEST_PREFIX}fuzz.${name}.corpus PROPERTIES LABELS fuzz TIMEOUT 300)
endfunction()

# quorate_bench(<source> LINKS <targets>…): builds a Google Benchmark program, which ctest does not run.
function(quorate_bench source)
  cmake_parse_arguments(BENCH "" "" "LINKS" ${ARGN})
  get_filename_component(name ${source} NAME_WE)
  add_executable(${name} ${source})
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/src)
  target_link_libraries(${name} PRIVATE ${BENCH_LINKS} PkgConfig::JEMALLOC
    benchmark::benchmark_main)
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endfunction()

# quorate_script_test(<name> LABEL <label> [TIMEOUT <seconds>] [SERIAL] [PROCESSORS <n>]
# COMMAND <command>…):
# declares a test that runs the command in the repository's root, with QUORATE_SERVER in its environment.
# SERIAL runs it alone, which is needed if it measures time or uses fixed ports.
function(quorate_script_test name)
  cmake_parse_arguments(SCRIPT "SERIAL" "LABEL;TIMEOUT;PROCESSORS" "COMMAND" ${ARGN})
  if(NOT SCRIPT_TIMEOUT)
    set(SCRIPT_TIMEOUT 300)
  endif()
  add_test(NAME ${QUORATE_TEST_PREFIX}${name} COMMAND ${SCRIPT_COMMAND}
    WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_tests_properties(${QUORATE_TEST_PREFIX}${name} PROPERTIES
    LABELS ${SCRIPT_LABEL} TIMEOUT ${SCRIPT_TIMEOUT}
    ENVIRONMENT "QUORATE_SERVER=${CMAKE_BINARY_DIR}/quorate-server;PYTHONDONTWRITEBYTECODE=1")
  if(SCRIPT_PROCESSORS)
    set_tests_properties(${QUORATE_TEST_PREFIX}${name} PROPERTIES PROCESSORS ${SCRIPT_PROCESSORS})
  endif()
  if(SCRIPT_SERIAL)
    set_tests_properties(${QUORATE_TEST_PREFIX}${name} PROPERTIES RUN_SERIAL ON)
  endif()
endfunction()
