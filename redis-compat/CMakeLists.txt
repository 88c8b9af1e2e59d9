# The load generator quorate-latency, and the tests that use real servers and clients (label `compat`).
#
# Each test is in one part. `scripts/test` runs the part `short`, and `scripts/test --long PART` any other one. A test
# fails if a client is missing: scripts/setup installs them. The benchmarks are run by hand (README.md).

add_executable(quorate-latency latency.cc)
target_link_libraries(quorate-latency PRIVATE quorate_flags)

# compat_test(<name> <load> <script> <arguments>…): declares a test of the current `part` that starts its own servers.
# The load is that of quorate_test(). The names that begin with cluster_ are those of tests with several nodes.
function(compat_test name load script)
  quorate_test(compat.${name} LABELS compat ${part} LOAD ${load}
    COMMAND ${QUORATE_PYTHON} redis-compat/${script} --server $<TARGET_FILE:quorate-server> ${ARGN})
endfunction()

# node_modules(<folder>): declares a step that installs the folder's npm packages into the build tree. The lock file has
# no URLs, so it works with any registry.
function(node_modules folder)
  quorate_test(compat.node_modules_of_${folder} LABELS fixture LOAD 2
    COMMAND ${CMAKE_COMMAND} -D SOURCE=${CMAKE_CURRENT_SOURCE_DIR}/${folder} -D MODULES=${CMAKE_CURRENT_BINARY_DIR}/${folder}
    -D NPM=npm -P redis-compat/clients/install_node_modules.cmake)
  set_tests_properties(${QUORATE_TEST_PREFIX}compat.node_modules_of_${folder} PROPERTIES
    FIXTURES_SETUP ${QUORATE_TEST_PREFIX}node_modules_of_${folder})
endfunction()

# needs_node_modules(<folder> <tests>…)
function(needs_node_modules folder)
  list(TRANSFORM ARGN PREPEND ${QUORATE_TEST_PREFIX}compat.)
  set_property(TEST ${ARGN} PROPERTY FIXTURES_REQUIRED ${QUORATE_TEST_PREFIX}node_modules_of_${folder})
  set_property(TEST ${ARGN} APPEND PROPERTY ENVIRONMENT QUORATE_TEST_MODULES=${CMAKE_CURRENT_BINARY_DIR}/${folder})
endfunction()

# one_at_a_time(<resource> <tests>…): keeps the tests from running side by side.
function(one_at_a_time resource)
  list(TRANSFORM ARGN PREPEND ${QUORATE_TEST_PREFIX}compat.)
  set_property(TEST ${ARGN} PROPERTY RESOURCE_LOCK ${resource})
endfunction()

# Concurrent clients send requests across the shard threads of a real server, for ThreadSanitizer.
if(QUORATE_TESTS MATCHES "all|threads")
  set(part threads)
  compat_test(threads 8 threads_test.py Threads.test_one_node Threads.test_three_nodes)
  compat_test(threads_of_regions 8 threads_test.py Threads.test_linked_regions)
endif()
if(NOT QUORATE_TESTS MATCHES "all|clients")
  return()
endif()

add_library(clock_shift MODULE clock_shift.cc)
target_link_libraries(clock_shift PRIVATE quorate_flags)
add_executable(compat_tests latency_histogram_test.cc)
target_link_libraries(compat_tests PRIVATE quorate_test_case_flags GTest::gtest_main)
add_executable(hiredis_test clients/hiredis_test.cc)
target_link_libraries(hiredis_test PRIVATE quorate_test_case_flags hiredis)

set(checker --checker $<TARGET_FILE:history_check>)
set(reference --reference redis-server)
set(clients redis-compat/clients)
node_modules(clients)
node_modules(search)

include(parts.cmake)
