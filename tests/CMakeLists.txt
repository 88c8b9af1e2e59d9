# The support library has every source under tests/ that is neither a test nor a program: the simulator, its histories,
# the linearizability checker and the rigs. All test programs link it, so that no file is compiled twice.
file(GLOB support CONFIGURE_DEPENDS */*.cc)
list(FILTER support EXCLUDE REGEX "(_test|_fuzzer|_bench|/main|/corpus_driver)\\.cc$")
# It has a precompiled header of its own, because GCC accepts one only at the same level of optimization.
add_library(quorate_test_support_flags INTERFACE)
target_link_libraries(quorate_test_support_flags INTERFACE quorate_test_flags)
target_compile_options(quorate_test_support_flags INTERFACE $<$<CONFIG:RelWithDebInfo>:-O1>)
quorate_precompiled_header(quorate_test_support_headers LINKS quorate_test_support_flags
  HEADERS ${QUORATE_ENGINE_HEADERS} <gmock/gmock.h> <gtest/gtest.h>)
add_library(quorate_test_support STATIC EXCLUDE_FROM_ALL)
quorate_sources(quorate_test_support HEADER quorate_test_support_headers SOURCES ${support})
target_link_libraries(quorate_test_support PRIVATE quorate_test_support_flags PUBLIC quorate_server)

if(QUORATE_TESTS MATCHES "all|units")
  # tests/redis covers the modules from protocol to http, and tools. tests/server covers those from config to server.
  foreach(directory runtime object storage cluster repair coordinator types search redis server history scenarios)
    quorate_unit_tests(${directory})
  endforeach()
  target_compile_definitions(server_tests PRIVATE QUORATE_SOURCE_DIRECTORY="${CMAKE_SOURCE_DIR}")
  quorate_fuzzers()
elseif(QUORATE_TESTS STREQUAL threads)
  foreach(directory runtime object storage)
    quorate_unit_tests(${directory})
  endforeach()
endif()

# This program checks the histories that redis-compat/history/ records.
if(QUORATE_TESTS MATCHES "all|clients")
  add_executable(history_check history/main.cc)
  quorate_test_program(history_check)
endif()

find_package(benchmark QUIET)
if(benchmark_FOUND AND QUORATE_TESTS STREQUAL all AND NOT QUORATE_SANITIZE)
  add_custom_target(benches)
  file(GLOB benches CONFIGURE_DEPENDS bench/*_bench.cc)
  foreach(source ${benches})
    quorate_bench(${source})
  endforeach()
endif()

# The layout checks and the model run none of the product, so sanitized builds do not repeat them.
if(NOT QUORATE_SANITIZE)
  quorate_test(layout.tree LABELS layout COMMAND ${QUORATE_PYTHON} tests/layout/check.py .)
  quorate_test(model.consensus LABELS layout COMMAND ${QUORATE_PYTHON} tests/model/model_test.py)
  file(GLOB checks CONFIGURE_DEPENDS layout/*_test.py)
  foreach(check ${checks})
    get_filename_component(name ${check} NAME_WE)
    string(REGEX REPLACE "_test$" "" name ${name})
    quorate_test(layout.${name} LABELS layout COMMAND ${QUORATE_PYTHON} ${check})
  endforeach()
endif()
