# The simulated disk, connections, loops and clock of tests/sim/, for the tests and fuzzers of every module.
add_library(quorate_sim STATIC sim/sim_file_system.cc sim/sim_link.cc sim/sim_network.cc sim/sim_loop.cc)
target_include_directories(quorate_sim PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(quorate_sim PUBLIC quorate_runtime)

# Simulated nodes and clusters, for the fuzzers. command_harness.cc sends commands as a client does.
add_library(quorate_sim_nodes STATIC EXCLUDE_FROM_ALL sim/sim_node.cc sim/faulty_row_store.cc sim/journal_observer.cc
  sim/lying_peer.cc sim/tls_acceptor.cc redis/command_harness.cc)
target_include_directories(quorate_sim_nodes PRIVATE ${CMAKE_SOURCE_DIR}/src)
target_link_libraries(quorate_sim_nodes PUBLIC quorate_sim quorate_server GTest::gtest)

# The linearizability checker, for the histories of tests/sim/ and redis-compat/history/.
add_library(quorate_history STATIC history/history.cc history/value_table.cc history/key_search.cc
  history/unread_values.cc history/explanation.cc history/linearizability.cc)
target_include_directories(quorate_history PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(quorate_history PUBLIC quorate_flags)
add_executable(history_check history/main.cc)
target_link_libraries(history_check PRIVATE quorate_history)

set(modules "")
if(QUORATE_TESTS MATCHES "all|units")
  set(modules runtime object storage cluster repair coordinator server)
elseif(QUORATE_TESTS STREQUAL threads)
  set(modules runtime object storage)
endif()
foreach(module ${modules})
  quorate_tests(${module} LINKS quorate_${module} quorate_sim)
endforeach()
if(QUORATE_TESTS MATCHES "all|units")
  quorate_tests(types LINKS quorate_types quorate_sim)
  target_sources(types_tests PRIVATE coordinator/replica_rig.cc)
  quorate_tests(search LINKS quorate_search)
  quorate_tests(redis LINKS quorate_server quorate_sim)  # the modules from protocol to http
  target_compile_definitions(server_tests PRIVATE QUORATE_SOURCE_DIRECTORY="${CMAKE_SOURCE_DIR}")
  quorate_tests(history LINKS quorate_flags)
  quorate_tests(sim LINKS quorate_server quorate_history)
  target_sources(sim_tests PRIVATE redis/command_harness.cc)
  set_target_properties(sim_tests history_tests PROPERTIES QUORATE_BUSY ON)
endif()

# Concurrent clients send requests across the shard threads of a real server, for ThreadSanitizer.
if(QUORATE_TESTS MATCHES "all|threads")
  quorate_script_test(compat.threads LABEL compat PROCESSORS 2
    COMMAND ${QUORATE_PYTHON} redis-compat/threads_test.py --server $<TARGET_FILE:quorate-server>
    Threads.test_one_node Threads.test_three_nodes)
endif()
if(QUORATE_TESTS STREQUAL all)
  quorate_script_test(compat.threads_of_regions LABEL compat PROCESSORS 2
    COMMAND ${QUORATE_PYTHON} redis-compat/threads_test.py --server $<TARGET_FILE:quorate-server>
    Threads.test_linked_regions)
endif()

add_custom_target(fuzzers)
if(QUORATE_TESTS MATCHES "all|units")
  file(GLOB fuzzer_sources CONFIGURE_DEPENDS fuzz/*_fuzzer.cc)
  foreach(source ${fuzzer_sources})
    quorate_fuzzer(${source} LINKS quorate_sim_nodes)
  endforeach()
endif()

file(GLOB benches CONFIGURE_DEPENDS bench/*_bench.cc)
if(benches AND QUORATE_TESTS STREQUAL all AND NOT QUORATE_SANITIZE)
  find_package(benchmark REQUIRED)
  foreach(source ${benches})
    quorate_bench(${source} LINKS quorate_server quorate_sim)
  endforeach()
endif()

# The layout checks only read the sources, so sanitized builds do not repeat them.
if(NOT QUORATE_SANITIZE)
  quorate_script_test(layout.tree LABEL layout
    COMMAND ${QUORATE_PYTHON} tests/layout/check.py .)
  file(GLOB checks CONFIGURE_DEPENDS layout/*_test.py)
  foreach(check ${checks})
    get_filename_component(name ${check} NAME_WE)
    string(REGEX REPLACE "_test$" "" name ${name})
    quorate_script_test(layout.${name} LABEL layout COMMAND ${QUORATE_PYTHON} ${check})
  endforeach()
endif()
