// Registers all commands. Each file of generic or admin commands ends with their specs and one of
// these functions. The commands of the data types come with the table of types.
#include "quorate/protocol/table/command_table.h"
#include "quorate/search/shard_search.h"
#include "quorate/types/all_types.h"

namespace quorate::redis {

void register_acl_commands(CommandTable& table);
void register_client_commands(CommandTable& table);
void register_cluster_commands(CommandTable& table);
void register_colocate_commands(CommandTable& table);
void register_relocate_commands(CommandTable& table);
void register_command_commands(CommandTable& table);
void register_config_commands(CommandTable& table);
void register_connection_commands(CommandTable& table);
void register_dyn_commands(CommandTable& table);
void register_hotkeys_commands(CommandTable& table);
void register_event_commands(CommandTable& table);
void register_largest_commands(CommandTable& table);
void register_prefix_commands(CommandTable& table);
void register_latency_commands(CommandTable& table);
void register_log_commands(CommandTable& table);
void register_memory_commands(CommandTable& table);
void register_pubsub_commands(CommandTable& table);
void register_region_commands(CommandTable& table);
void register_sentinel_commands(CommandTable& table);
void register_replication_commands(CommandTable& table);
void register_server_commands(CommandTable& table);
void register_siblings_commands(CommandTable& table);
void register_wait_commands(CommandTable& table);
void register_info_commands(CommandTable& table);
void register_dump_commands(CommandTable& table);
void register_function_commands(CommandTable& table);
void register_generic_commands(CommandTable& table);
void register_keyspace_commands(CommandTable& table);
void register_migrate_commands(CommandTable& table);
void register_scan_commands(CommandTable& table);
void register_sort_commands(CommandTable& table);
void register_transaction_commands(CommandTable& table);
void register_monitor_commands(CommandTable& table);
void register_slot_stats_commands(CommandTable& table);
void register_status_commands(CommandTable& table);
void register_sync_commands(CommandTable& table);
void register_tracking_commands(CommandTable& table);
void register_object_commands(CommandTable& table);
void register_script_commands(CommandTable& table);

void register_all_commands(CommandTable& table) {
  register_acl_commands(table);
  register_client_commands(table);
  register_cluster_commands(table);
  register_command_commands(table);
  register_config_commands(table);
  register_connection_commands(table);
  register_dyn_commands(table);
  register_hotkeys_commands(table);
  register_event_commands(table);
  register_largest_commands(table);
  register_prefix_commands(table);
  register_latency_commands(table);
  register_log_commands(table);
  register_memory_commands(table);
  register_pubsub_commands(table);
  register_region_commands(table);
  register_sentinel_commands(table);
  register_replication_commands(table);
  register_server_commands(table);
  register_siblings_commands(table);
  register_wait_commands(table);
  register_info_commands(table);
  register_dump_commands(table);
  register_function_commands(table);
  register_generic_commands(table);
  register_keyspace_commands(table);
  register_migrate_commands(table);
  register_scan_commands(table);
  register_sort_commands(table);
  table.add_types(all_types());
  register_search_commands(table);
  register_transaction_commands(table);
  register_monitor_commands(table);
  register_slot_stats_commands(table);
  register_status_commands(table);
  register_sync_commands(table);
  register_tracking_commands(table);
  register_object_commands(table);
  register_script_commands(table);
  register_colocate_commands(table);
  register_relocate_commands(table);
}

}  // namespace quorate::redis
