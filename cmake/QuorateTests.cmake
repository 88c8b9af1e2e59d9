# The functions that declare tests: quorate_test() for any command, quorate_unit_tests() for GoogleTest,
# quorate_fuzzers() for the fuzzers and quorate_bench() for a microbenchmark.

find_package(GTest REQUIRED)

# Debian's interpreter is preferred to the first one in PATH, because scripts/setup installs modules for it.
find_program(QUORATE_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH)
find_program(QUORATE_PYTHON python3 REQUIRED)

# The flags of all test code. They follow all other flags.
add_library(quorate_test_flags INTERFACE)
target_include_directories(quorate_test_flags INTERFACE ${CMAKE_SOURCE_DIR}/src ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(quorate_test_flags INTERFACE quorate_flags spdlog::spdlog GTest::gmock)
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  # GoogleTest's macros guard against a dangling else, so an `if` before them needs no braces.
  target_compile_options(quorate_test_flags INTERFACE -Wno-dangling-else)
endif()

# Test cases are not optimized, which takes a quarter of the time to compile. Their time is spent in the product and in
# the support library, which are optimized.
add_library(quorate_test_case_flags INTERFACE)
target_link_libraries(quorate_test_case_flags INTERFACE quorate_test_flags)
target_compile_options(quorate_test_case_flags INTERFACE -O0)
if(QUORATE_SANITIZE MATCHES undefined)
  target_compile_options(quorate_test_case_flags INTERFACE -fno-sanitize=undefined)
endif()
quorate_precompiled_header(quorate_test_headers LINKS quorate_test_case_flags
  HEADERS ${QUORATE_ENGINE_HEADERS} <gmock/gmock.h> <gtest/gtest.h>)

# quorate_test(<name> LABELS <labels>… [TIMEOUT <seconds>] [LOAD <quarters>] [SERIAL] COMMAND <command>…): declares a
# test that runs in the repository's root, with the server's path in QUORATE_SERVER. Exit status 77 means skipped.
#
# scripts/test selects tests by their labels. It runs as many at once as the cores allow: LOAD is the CPU that a test
# takes, in quarters of a core, and the default is a whole core. SERIAL runs a test alone.
function(quorate_test name)
  cmake_parse_arguments(TEST "SERIAL" "TIMEOUT;LOAD" "LABELS;COMMAND" ${ARGN})
  if(NOT TEST_TIMEOUT)
    set(TEST_TIMEOUT 1200)
  endif()
  if(NOT TEST_LOAD)
    set(TEST_LOAD 4)
  endif()
  add_test(NAME ${QUORATE_TEST_PREFIX}${name} COMMAND ${TEST_COMMAND} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_tests_properties(${QUORATE_TEST_PREFIX}${name} PROPERTIES
    LABELS "${TEST_LABELS}" TIMEOUT ${TEST_TIMEOUT} PROCESSORS ${TEST_LOAD} RUN_SERIAL ${TEST_SERIAL} SKIP_RETURN_CODE 77
    ENVIRONMENT "QUORATE_SERVER=${CMAKE_BINARY_DIR}/quorate-server;PYTHONDONTWRITEBYTECODE=1")
endfunction()

# quorate_test_program(<target> <libraries>…): links a program of test cases with the product and the support library.
function(quorate_test_program target)
  target_link_libraries(${target} PRIVATE quorate_test_case_flags quorate_test_support ${ARGN})
  quorate_prefer_optimized_code(${target} ${QUORATE_MODULES} quorate_test_support)
endfunction()

# This target builds the programs of the tests with the label `unit`.
add_custom_target(unit_tests)

# GoogleTest exits with 0 after GTEST_SKIP(). Its output ends with the list of the skipped cases only if none has failed
# and no sanitizer has reported anything. The anchor matters, because ctest lets a match outweigh the exit status.
set(QUORATE_GTEST_SKIPPED "listed below:\n(.  SKIPPED . [^\n]*\n)+$")

# quorate_unit_tests(<directory>): builds the GoogleTest program <directory>_tests from tests/<directory>/*_test.cc.
# Each suite is one ctest test, because starting a process for each case would take as long as the cases.
function(quorate_unit_tests name)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/${name}/*_test.cc)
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
  add_executable(${name}_tests)
  quorate_sources(${name}_tests HEADER quorate_test_headers SOURCES ${sources})
  quorate_test_program(${name}_tests GTest::gtest_main)
  if(NOT name STREQUAL scenarios)
    add_dependencies(unit_tests ${name}_tests)
  endif()
  set(suites "")
  foreach(source ${sources})
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${source})
    file(STRINGS ${source} cases REGEX "^(TYPED_)?TEST(_[FP])?\\(")
    list(TRANSFORM cases REPLACE "^[A-Z_]+\\(([A-Za-z0-9_]+).*" "\\1")
    list(APPEND suites ${cases})
  endforeach()
  list(REMOVE_DUPLICATES suites)
  foreach(suite ${suites})
    if(suite MATCHES "Mutants$" AND NOT QUORATE_MUTANTS)
      continue()
    elseif(suite MATCHES "Mutants$")
      set(labels mutants)
    elseif(name STREQUAL scenarios)
      set(labels sim)
    else()
      set(labels unit)
    endif()
    set(timeout 1200)
    if(suite MATCHES "^(Five|Seven)NodesWith(out)?Disks$")
      set(timeout 3600)  # At full size, these run 167 histories of whole clusters each.
    endif()
    quorate_test(${name}.${suite} LABELS ${labels} TIMEOUT ${timeout}
      COMMAND ${name}_tests --gtest_filter=${suite}.*:*/${suite}.*:${suite}/*)
    set_tests_properties(${QUORATE_TEST_PREFIX}${name}.${suite} PROPERTIES
      FAIL_REGULAR_EXPRESSION "Running 0 tests" SKIP_REGULAR_EXPRESSION "${QUORATE_GTEST_SKIPPED}")
  endforeach()
endfunction()

# Builds one libFuzzer program for each fuzzer. In a shared program, every input would pay for scanning the coverage
# counters of all modules.
function(quorate_libfuzzer_programs names)
  add_custom_target(fuzzers)
  foreach(name ${names})
    file(CONFIGURE OUTPUT fuzz/${name}_entry.cc CONTENT [[
#include "fuzz/@name@_fuzzer.cc"
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  return @name@_fuzzer::test_one_input(data, size);
}
]] @ONLY)
    add_executable(${name}_fuzzer ${CMAKE_CURRENT_BINARY_DIR}/fuzz/${name}_entry.cc)
    target_link_libraries(${name}_fuzzer PRIVATE quorate_test_flags quorate_test_support)
    target_link_options(${name}_fuzzer PRIVATE -fsanitize=fuzzer)
    set_target_properties(${name}_fuzzer PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/fuzzers)
    add_dependencies(fuzzers ${name}_fuzzer)
    quorate_test(fuzz.${name}.corpus LABELS unit fuzz COMMAND ${name}_fuzzer -runs=0 tests/fuzz/corpus/${name})
  endforeach()
endfunction()

# Builds the program fuzz_corpus, which contains all fuzzers, and declares a test that feeds each one its corpus.
function(quorate_corpus_program names)
  set(lengths_of_peer_services 1)  # Each run starts a whole node.
  set(lengths_of_commands 16)  # Each run executes many commands.
  set(lengths_of_search 128)
  set(sources fuzz/corpus_driver.cc)
  foreach(name ${names})
    list(APPEND sources fuzz/${name}_fuzzer.cc)
    string(APPEND declarations "namespace ${name}_fuzzer { int test_one_input(const uint8_t*, size_t); }\n")
    string(APPEND lookups "  if (name == \"${name}\") return &${name}_fuzzer::test_one_input;\n")
    quorate_test(fuzz.${name}.corpus LABELS unit fuzz
      COMMAND fuzz_corpus ${name} tests/fuzz/corpus/${name} ${lengths_of_${name}})
  endforeach()
  # Under sanitizers this is the longest test by far, so ctest must start it first.
  set_property(TEST ${QUORATE_TEST_PREFIX}fuzz.peer_services.corpus PROPERTY COST 1000)
  file(CONFIGURE OUTPUT fuzz/fuzz_targets.cc CONTENT [[
#include "fuzz/fuzz_targets.h"
@declarations@
quorate::fuzz::FuzzTarget quorate::fuzz::find_fuzz_target(std::string_view name) {
@lookups@  return nullptr;
}
]] @ONLY)
  add_executable(fuzz_corpus ${CMAKE_CURRENT_BINARY_DIR}/fuzz/fuzz_targets.cc)
  quorate_sources(fuzz_corpus HEADER quorate_test_headers SOURCES ${sources})
  quorate_test_program(fuzz_corpus)
  add_dependencies(unit_tests fuzz_corpus)
endfunction()

# quorate_fuzzers(): builds tests/fuzz/<name>_fuzzer.cc, whose corpus is tests/fuzz/corpus/<name>/.
function(quorate_fuzzers)
  file(GLOB names CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR}/tests/fuzz ${CMAKE_SOURCE_DIR}/tests/fuzz/*_fuzzer.cc)
  list(TRANSFORM names REPLACE "_fuzzer\\.cc$" "")
  if(QUORATE_FUZZERS)
    quorate_libfuzzer_programs("${names}")
  else()
    quorate_corpus_program("${names}")
  endif()
endfunction()

# quorate_bench(<source>): builds a Google Benchmark program as a part of the target `benches`. ctest does not run it.
function(quorate_bench source)
  get_filename_component(name ${source} NAME_WE)
  add_executable(${name} EXCLUDE_FROM_ALL ${source})
  target_link_libraries(${name} PRIVATE quorate_test_flags quorate_test_support PkgConfig::JEMALLOC
    benchmark::benchmark_main)
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
  add_dependencies(benches ${name})
endfunction()
