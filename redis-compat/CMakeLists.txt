# The load generator quorate-latency, and the tests that use real servers and clients (label `compat`).
#
# A test is declared only if quorate-server is built and the client that it drives is installed. CMake
# warns about missing clients. Benchmarks are not tests: bench, callgrind, latency_pairs and scale_test
# are run by hand (README.md).

add_executable(quorate-latency latency.cc)
target_link_libraries(quorate-latency PRIVATE quorate_flags)

if(NOT QUORATE_TESTS MATCHES "all|clients")
  return()
endif()

add_library(clock_shift MODULE clock_shift.cc)
target_link_libraries(clock_shift PRIVATE quorate_flags)

add_executable(compat_tests latency_histogram_test.cc)
target_link_libraries(compat_tests PRIVATE quorate_flags GTest::gtest_main)
gtest_discover_tests(compat_tests TEST_PREFIX ${QUORATE_TEST_PREFIX}compat. PROPERTIES LABELS compat)
# This test runs alone, because it measures latencies.
quorate_script_test(compat.latency LABEL compat TIMEOUT 120 SERIAL
  COMMAND ${QUORATE_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/latency_test.py
  --generator $<TARGET_FILE:quorate-latency>)

if(NOT TARGET quorate-server)
  return()
endif()

find_program(QUORATE_COMPAT_REDIS_CLI redis-cli)
find_program(QUORATE_COMPAT_REDIS_BENCHMARK redis-benchmark)
find_program(QUORATE_COMPAT_REDIS_SERVER redis-server)
find_program(QUORATE_COMPAT_NODE node)
find_program(QUORATE_COMPAT_NPM npm)
find_program(QUORATE_COMPAT_PROMTOOL promtool)
find_program(QUORATE_COMPAT_CHROMIUM chromium)
find_path(QUORATE_COMPAT_HIREDIS hiredis/hiredis.h)
execute_process(COMMAND ${QUORATE_PYTHON} -c "import redis"
  RESULT_VARIABLE python_redis_missing OUTPUT_QUIET ERROR_QUIET)
execute_process(COMMAND ${QUORATE_PYTHON} -c "import rq, celery, django_redis"
  RESULT_VARIABLE python_frameworks_missing OUTPUT_QUIET ERROR_QUIET)
execute_process(COMMAND ${QUORATE_PYTHON} -c "import yaml" RESULT_VARIABLE python_yaml_missing OUTPUT_QUIET ERROR_QUIET)
find_program(QUORATE_COMPAT_RUBY ruby)
set(ruby_frameworks_missing 1)
if(QUORATE_COMPAT_RUBY)
  execute_process(COMMAND ${QUORATE_COMPAT_RUBY} -r sidekiq -r active_support -r minitest -e ""
    RESULT_VARIABLE ruby_frameworks_missing OUTPUT_QUIET ERROR_QUIET)
endif()

# compat_test(<name> <seconds> <script> <arguments>…): runs a script that starts its own servers.
# A cluster test reserves two processors, because nodes that are starved of CPU suspect each other.
function(compat_test name timeout_s script)
  set(processors 1)
  if(name MATCHES "^cluster_")
    set(processors 2)
  endif()
  quorate_script_test(compat.${name} LABEL compat TIMEOUT ${timeout_s} PROCESSORS ${processors}
    COMMAND ${QUORATE_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/${script}
    --server $<TARGET_FILE:quorate-server> ${ARGN})
endfunction()

# compat_client_test(<name> <seconds> <command>…): starts a server and runs a program that reads
# the server's address from the environment.
function(compat_client_test name timeout_s)
  compat_test(${name} ${timeout_s} server.py -- ${ARGN})
endfunction()

compat_test(manual 60 manual_test.py)
compat_test(dyn_commands_page 60 dyn_commands.py)
compat_test(resp3 120 clients/resp3_test.py)
compat_test(kill 300 history/kill_test.py --rounds 6)
compat_test(stop 300 history/stop_test.py)
compat_test(transfer 300 history/transfer_test.py)
compat_test(order 300 history/order_test.py --seconds 3)
compat_test(cluster_order 300 history/order_test.py --nodes 3 --seconds 2 --connections 4
  --maxmemory 16mb --cold-mb 24)
compat_test(linearize 300 history/linearize_test.py --checker $<TARGET_FILE:history_check>)
# The cluster_ tests repeat single-node tests on a cluster, or cover what needs several nodes.
compat_test(cluster_linearize 300 history/linearize_test.py --checker $<TARGET_FILE:history_check>
  --nodes 3 --threads 1)
compat_test(cluster_meeting 120 clients/meeting_test.py)
compat_test(cluster_functions 120 functions_test.py)
compat_test(cluster_users 120 users_test.py)
compat_test(secrets 60 secrets_test.py)
compat_test(cluster_secrets 60 secrets_test.py --nodes 3)
compat_test(swapdb 120 swapdb_test.py)
compat_test(redis8_features 120 redis8_features_test.py --threads 3)
compat_test(cluster_redis8_features 120 redis8_features_test.py --nodes 3)
if(NOT QUORATE_SANITIZE)
  compat_test(package 120 package_test.py)
  set_tests_properties(${QUORATE_TEST_PREFIX}compat.package PROPERTIES SKIP_RETURN_CODE 77)
endif()
compat_test(cluster_released 300 released_test.py)
compat_test(cluster_stop 300 history/stop_test.py --nodes 3)
compat_test(cluster_resp3 120 clients/resp3_test.py --nodes 3)
compat_test(cluster_partition 300 history/partition_test.py)
compat_test(cluster_pause 300 history/pause_test.py)
compat_test(cluster_leave 300 history/leave_test.py --nodes 4 --keys 2000)
compat_test(cluster_transfer 300 history/transfer_test.py --nodes 3 --rounds 3)
compat_test(cluster_outage 300 history/outage_test.py)
compat_test(cluster_restart 300 history/restart_test.py)
compat_test(cluster_node_tls 300 history/node_tls_test.py)
compat_test(cluster_node_password 120 history/node_password_test.py)
compat_test(cluster_queue 300 history/queue_test.py --rounds 2)
if(QUORATE_TESTS STREQUAL all AND NOT QUORATE_SANITIZE)
  compat_test(cluster_large_values 600 history/large_values_test.py)
  # Each of these first builds a released version of the server.
  compat_test(cluster_upgrade 7200 history/upgrade_test.py --commit 83ab77b)
  compat_test(cluster_upgrade_from_0_1 7200 history/upgrade_test.py --commit 8effdbe)
endif()
# The disk fills up under the journal, or under a checkpoint for which writers are waiting.
compat_test(full_disk 120 history/full_disk_test.py)
compat_test(full_disk_beyond_memory 120 history/full_disk_test.py --option maxmemory=12mb)
compat_test(cluster_full_disk 120 history/full_disk_test.py --nodes 3)
foreach(name full_disk full_disk_beyond_memory cluster_full_disk cluster_partition)
  set_tests_properties(${QUORATE_TEST_PREFIX}compat.${name} PROPERTIES SKIP_RETURN_CODE 77)
endforeach()

if(QUORATE_COMPAT_REDIS_CLI)
  compat_test(redis_cli 180 clients/redis_cli_test.py)
  compat_test(tls 120 clients/tls_test.py --threads 2)
  compat_test(cluster_tls 120 clients/tls_test.py --nodes 3)
else()
  message(WARNING "redis-cli is missing (Debian: redis-tools): its test is left out")
endif()

if(QUORATE_COMPAT_REDIS_BENCHMARK)
  compat_test(redis_benchmark 180 clients/redis_benchmark_test.py)
else()
  message(WARNING "redis-benchmark is missing (Debian: redis-tools): its test is left out")
endif()

if(QUORATE_COMPAT_REDIS_SERVER)
  compat_test(replies 300 replies/replies_test.py --reference ${QUORATE_COMPAT_REDIS_SERVER})
  compat_test(random_replies 120 replies/random_test.py --reference ${QUORATE_COMPAT_REDIS_SERVER})
  compat_test(cluster_compression 300 compression_test.py)
  compat_test(cluster_all_keys 300 all_keys_test.py)
  compat_test(cluster_read_leases 300 read_leases_test.py)
  compat_test(dump 120 dump_test.py)
  compat_test(moving 120 moving_test.py)
  compat_test(follow 300 follow_test.py)
  compat_test(cluster_follow_redis_cluster 300 follow_cluster_test.py Following)
  compat_test(replicas 300 replicas_test.py)
  compat_test(copying 300 copying_test.py)
  compat_test(moving_back 300 moving_back_test.py OneServer Users)
  compat_test(cluster_large_keys 300 large_keys_test.py)
  compat_test(starting 120 starting_test.py)
  compat_test(saving 120 saving_test.py)
  compat_test(cluster_snapshots 300 snapshot_test.py)
  compat_test(cluster_one_server 300 one_server_test.py ThreeNodes)
  compat_test(backup 300 backup_test.py LoneNode)
  compat_test(cluster_backup 300 backup_test.py ThreeNodes)
  compat_test(cluster_status 180 status_test.py ThreeNodes)
  compat_test(region_linking 180 regions_test.py Linking)
  compat_test(cluster_regions 300 regions_test.py Applications)
  compat_test(cluster_replies 300 replies/replies_test.py --nodes 3
    --reference ${QUORATE_COMPAT_REDIS_SERVER})
  if(QUORATE_TESTS STREQUAL all)
    compat_test(cluster_migration 900 history/migration_test.py --nodes 3 --keys 200000)
    compat_test(cluster_migration_back 900 history/migration_test.py --nodes 3 --keys 200000 --back)
    compat_test(cluster_follow_redis_cluster_failures 900 follow_cluster_test.py Failures)
    compat_test(cluster_one_server_failures 600 one_server_test.py Restarts OtherShapes)
    compat_test(cluster_backup_failures 600 backup_test.py Failures)
    compat_test(cluster_moving_back 600 moving_back_test.py RedisCluster Failures)
    compat_test(cluster_round_trip 900 round_trip_test.py)
    compat_test(cluster_disasters 600 disasters_test.py)
    compat_test(cluster_region_failures 1800 region_failures_test.py)
    # Writes that may conflict take other paths, and must get the same replies.
    compat_test(cluster_replies_without_majority 600 replies/random_test.py --nodes 3 --reference ${QUORATE_COMPAT_REDIS_SERVER}
      --option write-quorum=1 --option read-quorum=3)
    compat_test(redis8 900 replies/redis8_test.py)
    compat_test(cluster_redis8 900 replies/redis8_test.py --nodes 3)
    set_tests_properties(${QUORATE_TEST_PREFIX}compat.redis8 ${QUORATE_TEST_PREFIX}compat.cluster_redis8
      PROPERTIES SKIP_RETURN_CODE 77)
    compat_test(status 180 status_test.py LoneNode)
    compat_test(suite 600 suite/suite_test.py)
    compat_test(cluster_suite 600 suite/suite_test.py --nodes 3 unit/type/hash)
    compat_test(suite_of_threads 600 suite/suite_test.py --threads 3 unit/type/list unit/tracking)
    compat_test(suite_of_hiredis 300 suite/hiredis_suite_test.py)
    foreach(name suite suite_of_hiredis cluster_suite suite_of_threads)
      set_tests_properties(${QUORATE_TEST_PREFIX}compat.${name} PROPERTIES SKIP_RETURN_CODE 77
        RESOURCE_LOCK ports_of_redis_suite)
    endforeach()
  endif()
  compat_test(page 60 compatibility.py --reference ${QUORATE_COMPAT_REDIS_SERVER})
else()
  message(WARNING "redis-server is missing (Debian: redis-server): replies are not compared")
endif()

if(NOT python_redis_missing)
  compat_test(redis_py 180 clients/redis_py_test.py)
  compat_test(changing_over 120 clients/changing_over_test.py)
  compat_test(cluster_redis_py 180 clients/redis_py_test.py --nodes 3)
  compat_test(cluster_sentinel 120 clients/sentinel_test.py)
  compat_test(cluster_failover 300 history/failover_test.py)
  if(QUORATE_SANITIZE)
    compat_test(cluster_join 300 history/join_test.py --keys 3000 --slowest 15)
  else()
    compat_test(cluster_join 300 history/join_test.py --keys 30000)
  endif()
  if(QUORATE_TESTS STREQUAL all)
    compat_test(cluster_grow 600 history/join_test.py --grow 10 --keys 20000)
    compat_test(cluster_elastic 300 history/elastic_test.py)
  endif()
  compat_test(cluster_linearize_join 300 history/linearize_test.py --nodes 3 --threads 1 --join
    --keys 20 --seconds 6 --checker $<TARGET_FILE:history_check>)
  if(QUORATE_COMPAT_REDIS_CLI AND QUORATE_COMPAT_REDIS_BENCHMARK)
    compat_test(cluster_clients 180 clients/cluster_clients_test.py --nodes 3)
  endif()
else()
  message(WARNING "redis-py is missing (Debian: python3-redis): its test is left out")
endif()

if(QUORATE_TESTS STREQUAL all)
  # The first one to run installs a newer redis-py.
  compat_test(redis_py_cache 600 clients/redis_py_cache_test.py)
  compat_test(cluster_redis_py_cache 600 clients/redis_py_cache_test.py --nodes 3)
  foreach(name redis_py_cache cluster_redis_py_cache)
    set_tests_properties(${QUORATE_TEST_PREFIX}compat.${name} PROPERTIES SKIP_RETURN_CODE 77
      RESOURCE_LOCK newer_redis_py)
  endforeach()
endif()

if(NOT python_frameworks_missing)
  compat_test(python_frameworks 120 clients/python_frameworks_test.py)
  compat_test(cluster_python_frameworks 120 clients/python_frameworks_test.py --nodes 3)
else()
  message(WARNING "RQ, Celery or django-redis is missing (Debian: python3-rq, python3-celery, "
    "python3-django-redis): their test is left out")
endif()

if(NOT ruby_frameworks_missing)
  set(ruby_frameworks ${QUORATE_COMPAT_RUBY} ${CMAKE_CURRENT_SOURCE_DIR}/clients/ruby_frameworks_test.rb)
  compat_client_test(ruby_frameworks 120 ${ruby_frameworks})
  compat_test(cluster_ruby_frameworks 120 cluster.py -- ${ruby_frameworks})
else()
  message(WARNING "Sidekiq or ActiveSupport is missing (Debian: ruby-sidekiq, ruby-activesupport): "
    "their test is left out")
endif()

if(QUORATE_COMPAT_HIREDIS)
  add_executable(hiredis_test clients/hiredis_test.cc)
  target_include_directories(hiredis_test SYSTEM PRIVATE ${QUORATE_COMPAT_HIREDIS})
  target_link_libraries(hiredis_test PRIVATE quorate_flags hiredis)
  compat_client_test(hiredis 120 $<TARGET_FILE:hiredis_test>)
else()
  message(WARNING "hiredis is missing (Debian: libhiredis-dev): its test is left out")
endif()

if(QUORATE_COMPAT_NODE AND QUORATE_COMPAT_NPM)
  # The modules go into the build tree. The lock file has no URLs, so it works with any registry.
  set(modules ${CMAKE_CURRENT_BINARY_DIR}/clients)
  set(fixture ${QUORATE_TEST_PREFIX}node_modules)
  quorate_script_test(compat.node_modules LABEL compat TIMEOUT 300
    COMMAND ${CMAKE_COMMAND} -D SOURCE=${CMAKE_CURRENT_SOURCE_DIR}/clients -D MODULES=${modules}
    -D NPM=${QUORATE_COMPAT_NPM} -P ${CMAKE_CURRENT_SOURCE_DIR}/clients/install_node_modules.cmake)
  set_tests_properties(${QUORATE_TEST_PREFIX}compat.node_modules PROPERTIES FIXTURES_SETUP ${fixture})
  foreach(client ioredis node_redis node_frameworks)
    compat_client_test(${client} 180
      ${QUORATE_COMPAT_NODE} ${CMAKE_CURRENT_SOURCE_DIR}/clients/${client}_test.mjs)
  endforeach()
  compat_test(cluster_node_clients 180 cluster.py -- ${QUORATE_COMPAT_NODE}
    ${CMAKE_CURRENT_SOURCE_DIR}/clients/cluster_clients_test.mjs)
  compat_test(cluster_node_frameworks 180 cluster.py -- ${QUORATE_COMPAT_NODE}
    ${CMAKE_CURRENT_SOURCE_DIR}/clients/node_frameworks_test.mjs)
  compat_test(cluster_node_redis 180 cluster.py -- ${QUORATE_COMPAT_NODE}
    ${CMAKE_CURRENT_SOURCE_DIR}/clients/node_redis_test.mjs)
  set(users ioredis node_redis node_frameworks cluster_node_clients cluster_node_frameworks
    cluster_node_redis)
  if(QUORATE_COMPAT_PROMTOOL AND QUORATE_COMPAT_CHROMIUM)
    compat_test(cluster_watching 180 watching_test.py)
    list(APPEND users cluster_watching)
  else()
    message(WARNING "promtool or Chromium is missing (Debian: prometheus, chromium): http-port is not tested")
  endif()
  # The npm package that provides helm has an x86-64 binary only.
  if(NOT python_yaml_missing AND NOT QUORATE_SANITIZE AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
    compat_test(chart 180 containers/chart_test.py)
    compat_test(cluster_compose 180 containers/compose_test.py)
    set(acted cluster_compose)
    if(QUORATE_TESTS STREQUAL all)
      compat_test(cluster_stateful_set 600 containers/stateful_set_test.py)
      compat_test(cluster_stateful_set_tls 600 containers/stateful_set_test.py --tls)
      compat_test(cluster_api_server 1200 containers/api_server_test.py)
      list(APPEND acted cluster_stateful_set cluster_stateful_set_tls cluster_api_server)
    endif()
    foreach(name ${acted})
      set_tests_properties(${QUORATE_TEST_PREFIX}compat.${name} PROPERTIES SKIP_RETURN_CODE 77)
    endforeach()
    list(APPEND users chart ${acted})
  endif()
  if(QUORATE_COMPAT_REDIS_CLI)
    list(APPEND users tls cluster_tls)
  endif()
  if(QUORATE_COMPAT_REDIS_SERVER)
    list(APPEND users cluster_regions)
  endif()
  foreach(client ${users})
    set_property(TEST ${QUORATE_TEST_PREFIX}compat.${client} PROPERTY FIXTURES_REQUIRED ${fixture})
    set_property(TEST ${QUORATE_TEST_PREFIX}compat.${client} APPEND PROPERTY
      ENVIRONMENT QUORATE_TEST_MODULES=${modules})
  endforeach()
else()
  message(WARNING "node or npm is missing: the tests of Node's clients and frameworks are left out")
endif()
