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

# set_compat_property(<property> <value> <tests>…)
function(set_compat_property property value)
  list(TRANSFORM ARGN PREPEND ${QUORATE_TEST_PREFIX}compat.)
  set_property(TEST ${ARGN} PROPERTY ${property} ${value})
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

set(part short)
# The manual and the generated pages
compat_test(manual 1 manual_test.py)
compat_test(dyn_commands_page 2 dyn_commands.py)
compat_test(page 3 compatibility.py ${reference})
# Commands
compat_test(replies 1 replies/replies_test.py ${reference})
compat_test(cluster_replies 1 replies/replies_test.py --nodes 3 ${reference})
compat_test(random_replies 1 replies/random_test.py ${reference})
compat_test(redis8_features 1 redis8_features_test.py --threads 3)
compat_test(cluster_redis8_features 2 redis8_features_test.py --nodes 3)
compat_test(json 2 json_test.py --threads 3)
compat_test(cluster_json 2 json_test.py --nodes 3)
compat_test(sketches 2 sketches_test.py --threads 3)
compat_test(cluster_sketches 2 sketches_test.py --nodes 3)
compat_test(search 2 search/commands_test.py)
compat_test(search_of_threads 4 search/commands_test.py --threads 3)
compat_test(cluster_search 3 search/commands_test.py --nodes 3)
compat_test(hotkeys 2 hotkeys_test.py --threads 3)
compat_test(cluster_hotkeys 2 hotkeys_test.py --nodes 3)
compat_test(cluster_functions 3 functions_test.py)
compat_test(migrate 1 migrate_test.py --threads 3)
compat_test(cluster_migrate 2 migrate_test.py --nodes 3)
# Clients
compat_test(resp3 1 clients/resp3_test.py)
compat_test(cluster_resp3 2 clients/resp3_test.py --nodes 3)
compat_test(redis_cli 2 clients/redis_cli_test.py)
compat_test(redis_benchmark 3 clients/redis_benchmark_test.py)
compat_test(hiredis 2 server.py -- $<TARGET_FILE:hiredis_test>)
compat_test(redis_py 2 clients/redis_py_test.py)
compat_test(cluster_redis_py 2 clients/redis_py_test.py --nodes 3)
compat_test(ioredis 2 server.py -- node ${clients}/ioredis_test.mjs)
compat_test(node_redis 3 server.py -- node ${clients}/node_redis_test.mjs)
compat_test(cluster_node_redis 3 cluster.py -- node ${clients}/node_redis_test.mjs)
compat_test(cluster_node_clients 3 cluster.py -- node ${clients}/cluster_clients_test.mjs)
compat_test(cluster_clients 2 clients/cluster_clients_test.py --nodes 3)
compat_test(cluster_roles 2 clients/cluster_roles_test.py)
compat_test(cluster_sentinel 2 clients/sentinel_test.py)
compat_test(cluster_node_frameworks 3 cluster.py -- node ${clients}/node_frameworks_test.mjs)
# Security
compat_test(secrets 2 secrets_test.py)
compat_test(cluster_secrets 3 secrets_test.py --nodes 3)
compat_test(cluster_users 2 users_test.py)
compat_test(cluster_tls 3 clients/tls_test.py --nodes 3)
compat_test(cluster_node_password 2 history/node_password_test.py)
# Durability, consistency and failures
compat_test(kill 1 history/kill_test.py --rounds 6)
compat_test(stop 2 history/stop_test.py)
compat_test(transfer 3 history/transfer_test.py)
compat_test(linearize 2 history/linearize_test.py ${checker})
compat_test(full_disk 2 history/full_disk_test.py)
compat_test(full_disk_beyond_memory 2 history/full_disk_test.py --option maxmemory=12mb)
compat_test(cluster_order 3 history/order_test.py --nodes 3 --seconds 2 --connections 4 --maxmemory 16mb --cold-mb 24)
compat_test(cluster_linearize 2 history/linearize_test.py ${checker} --nodes 3 --threads 1)
compat_test(cluster_linearize_join 3 history/linearize_test.py --nodes 3 --threads 1 --join --keys 20
  --seconds 6 ${checker})
compat_test(cluster_transfer 2 history/transfer_test.py --nodes 3 --rounds 3)
compat_test(cluster_read_leases 2 read_leases_test.py)
compat_test(cluster_failover 4 history/failover_test.py)
compat_test(cluster_pause 1 history/pause_test.py)
compat_test(cluster_partition 4 history/partition_test.py)
compat_test(cluster_queue 1 history/queue_test.py --rounds 2)
compat_test(cluster_restart 3 history/restart_test.py)
compat_test(cluster_single_coordinator 3 single_coordinator_test.py Choice RollingRestart)
compat_test(cluster_single_replies 1 replies/random_test.py --nodes 3 --option coordinators=single --depth 100 ${reference})
compat_test(cluster_meeting 2 clients/meeting_test.py)
compat_test(cluster_leave 2 history/leave_test.py --nodes 4 --keys 2000)
compat_test(cluster_one_server 3 one_server_test.py ThreeNodes)
# Moving in and back, backups and regions
compat_test(changing_over 3 clients/changing_over_test.py)
compat_test(cluster_follow_redis_cluster 2 follow_cluster_test.py Following)
compat_test(moving_back 2 moving_back_test.py OneServer Users)
compat_test(backup 2 backup_test.py LoneNode)
compat_test(cluster_backup 2 backup_test.py ThreeNodes)
compat_test(cluster_regions 3 regions_test.py Applications)
compat_test(cluster_last_release 4 released_test.py -k last_release)
# Operating
compat_test(status 2 status_test.py LoneNode)
compat_test(cluster_status 1 status_test.py ThreeNodes)
compat_test(cluster_watching 2 watching_test.py Metrics Health Guards)
compat_test(package 2 package_test.py)
compat_test(chart 2 containers/chart_test.py)
compat_test(cluster_compose 2 containers/compose_test.py)
quorate_test(compat.latency_histogram LABELS compat ${part} COMMAND compat_tests)
quorate_test(compat.starvation LABELS compat ${part} LOAD 1 COMMAND ${QUORATE_PYTHON} redis-compat/starvation_test.py)
needs_node_modules(clients ioredis node_redis cluster_node_redis cluster_node_clients cluster_node_frameworks cluster_tls
  cluster_roles cluster_single_coordinator cluster_regions chart cluster_compose)

set(part cluster)
compat_test(order 2 history/order_test.py --seconds 3)
compat_test(swapdb 2 swapdb_test.py)
compat_test(tls 2 clients/tls_test.py --threads 2)
compat_test(starting 2 starting_test.py)
compat_test(search_failures 2 search/failures_test.py LoneNode)
compat_test(module_types 2 module_types_test.py LoneNode Regions)
compat_test(cluster_module_types 2 module_types_test.py Cluster)
compat_test(cluster_search_failures 3 search/failures_test.py Cluster)
compat_test(cluster_stop 2 history/stop_test.py --nodes 3)
compat_test(cluster_outage 2 history/outage_test.py)
compat_test(cluster_full_disk 2 history/full_disk_test.py --nodes 3)
compat_test(cluster_node_tls 2 history/node_tls_test.py)
compat_test(cluster_all_keys 3 all_keys_test.py)
compat_test(cluster_compression 3 compression_test.py)
compat_test(cluster_large_keys 2 large_keys_test.py)
compat_test(cluster_large_values 8 history/large_values_test.py)
compat_test(cluster_join 8 history/join_test.py --keys 30000)
compat_test(cluster_grow 8 history/join_test.py --grow 10 --keys 20000)
compat_test(cluster_single_growth 8 single_coordinator_test.py Growth)
compat_test(cluster_long_commands 8 single_coordinator_test.py LongCommands)
compat_test(cluster_elastic 8 history/elastic_test.py)
compat_test(cluster_one_server_failures 4 one_server_test.py Restarts OtherShapes)
# Writes that may conflict take other paths, and must get the same replies.
# Times to live may differ by a second, so a pipeline must take less than that.
compat_test(cluster_replies_without_majority 8 replies/random_test.py --nodes 3 ${reference}
  --option write-quorum=1 --option read-quorum=3 --depth 100)
# This test of the load generator runs alone, because it measures latencies.
quorate_test(compat.latency LABELS compat ${part} SERIAL
  COMMAND ${QUORATE_PYTHON} redis-compat/latency_test.py --generator $<TARGET_FILE:quorate-latency>)
needs_node_modules(clients tls)

set(part moving)
compat_test(dump 2 dump_test.py)
compat_test(moving 2 moving_test.py)
compat_test(follow 2 follow_test.py)
compat_test(replicas 3 replicas_test.py)
compat_test(copying 2 copying_test.py)
compat_test(saving 2 saving_test.py)
compat_test(search_moving_out 3 search/moving_out_test.py)
compat_test(cluster_search_moving_in 2 search/moving_in_test.py)
compat_test(cluster_snapshots 3 snapshot_test.py)
compat_test(cluster_migration 4 history/migration_test.py --nodes 3 --keys 200000)
compat_test(cluster_migration_back 4 history/migration_test.py --nodes 3 --keys 200000 --back)
compat_test(cluster_follow_redis_cluster_failures 4 follow_cluster_test.py Failures)
compat_test(cluster_moving_back 4 moving_back_test.py RedisCluster Failures)
compat_test(cluster_round_trip 8 round_trip_test.py)
compat_test(cluster_backup_failures 4 backup_test.py Failures)
compat_test(cluster_disasters 4 disasters_test.py)

set(part regions)
compat_test(region_linking 1 regions_test.py Linking)
compat_test(cluster_region_failures 8 region_failures_test.py)

set(part chaos)
compat_test(cluster_chaos 8 history/chaos_test.py --seconds 120)
compat_test(cluster_chaos_of_five 8 history/chaos_test.py --seconds 120 --nodes 5)
compat_test(cluster_chaos_beyond_memory 8 history/chaos_test.py --seconds 120 --option maxmemory=2mb)

set(part frameworks)
compat_test(node_frameworks 3 server.py -- node ${clients}/node_frameworks_test.mjs)
compat_test(python_frameworks 1 clients/python_frameworks_test.py)
compat_test(cluster_python_frameworks 1 clients/python_frameworks_test.py --nodes 3)
compat_test(ruby_frameworks 1 server.py -- ruby ${clients}/ruby_frameworks_test.rb)
compat_test(cluster_ruby_frameworks 1 cluster.py -- ruby ${clients}/ruby_frameworks_test.rb)
compat_test(redis_py_cache 4 clients/redis_py_cache_test.py)
compat_test(cluster_redis_py_cache 4 clients/redis_py_cache_test.py --nodes 3)
compat_test(redisvl 4 search/redisvl_test.py)
compat_test(cluster_redisvl 4 search/redisvl_test.py --nodes 3)
compat_test(cluster_search_frameworks 4 search/node_frameworks_test.py)
needs_node_modules(clients node_frameworks)
needs_node_modules(search cluster_search_frameworks)
# The first test of each pair installs the Python that both use.
set_compat_property(RESOURCE_LOCK newer_redis_py redis_py_cache cluster_redis_py_cache)
set_compat_property(RESOURCE_LOCK redisvl redisvl cluster_redisvl)

set(part browser)
compat_test(cluster_watching_tools 4 watching_test.py MetricsInPrometheus Page)
needs_node_modules(clients cluster_watching_tools)

set(part redis-suite)
compat_test(suite 4 suite/suite_test.py)
compat_test(cluster_suite 4 suite/suite_test.py --nodes 3 unit/type/hash)
compat_test(suite_of_threads 4 suite/suite_test.py --threads 3 unit/type/list unit/tracking)
compat_test(suite_of_hiredis 4 suite/hiredis_suite_test.py)
set_compat_property(RESOURCE_LOCK ports_of_redis_suite suite cluster_suite suite_of_threads suite_of_hiredis)

set(part redis8)
compat_test(redis8 4 replies/redis8_test.py)
# Times to live may differ by a second, so a pipeline must take less than that.
compat_test(cluster_redis8 4 replies/redis8_test.py --nodes 3 --depth 100)
# The first of them installs the servers that both use.
set_compat_property(RESOURCE_LOCK redis8 redis8 cluster_redis8)

set(part upgrade)
compat_test(cluster_released 2 released_test.py -k earlier_commits -k first_start -k options)
# Each of these first builds a released server.
compat_test(cluster_upgrade 8 history/upgrade_test.py --commit 836cd7a)
compat_test(cluster_upgrade_from_0_2 8 history/upgrade_test.py --commit 83ab77b)
compat_test(cluster_upgrade_from_0_1 8 history/upgrade_test.py --commit 8effdbe)
set_compat_property(TIMEOUT 3600 cluster_upgrade cluster_upgrade_from_0_2 cluster_upgrade_from_0_1)

set(part package)
compat_test(cluster_stateful_set 8 containers/stateful_set_test.py)
compat_test(cluster_stateful_set_tls 8 containers/stateful_set_test.py --tls)
compat_test(cluster_api_server 4 containers/api_server_test.py)
needs_node_modules(clients cluster_stateful_set cluster_stateful_set_tls cluster_api_server)
set_compat_property(LABELS "compat;short;package" package)  # Only this part installs lintian, which one case needs.
