#include "quorate/protocol/table/command_code.h"

namespace quorate::redis {
namespace {

constexpr CodedCommand kCodedCommands[] = {
    {"acl|setuser", CommandCode::acl_setuser},
    {"auth", CommandCode::auth},
    {"blmovem", CommandCode::blmovem},
    {"brpop", CommandCode::brpop},
    {"client", CommandCode::client},
    {"client|caching", CommandCode::client_caching},
    {"client|reply", CommandCode::client_reply},
    {"client|tracking", CommandCode::client_tracking},
    {"cluster", CommandCode::cluster},
    {"cluster|setslot", CommandCode::cluster_setslot},
    {"clusterscan", CommandCode::clusterscan},
    {"config|set", CommandCode::config_set},
    {"discard", CommandCode::discard},
    {"dyn.dump", CommandCode::dyn_dump},
    {"dyn.exec", CommandCode::dyn_exec},
    {"dyn.guest", CommandCode::dyn_guest},
    {"dyn.relocate", CommandCode::dyn_relocate},
    {"dyn.unmoved", CommandCode::dyn_unmoved},
    {"dyn.remove", CommandCode::dyn_remove},
    {"dyn.restore", CommandCode::dyn_restore},
    {"dyn.version", CommandCode::dyn_version},
    {"echo", CommandCode::echo},
    {"exec", CommandCode::exec},
    {"flushall", CommandCode::flushall},
    {"flushdb", CommandCode::flushdb},
    {"ft._aliasaddifnx", CommandCode::ft_idempotent_form},
    {"ft._aliasdelifx", CommandCode::ft_idempotent_form},
    {"ft._alterifnx", CommandCode::ft_idempotent_form},
    {"ft._createifnx", CommandCode::ft_idempotent_form},
    {"ft._dropifx", CommandCode::ft_idempotent_form},
    {"ft._dropindexifx", CommandCode::ft_idempotent_form},
    {"ft.aliasupdate", CommandCode::ft_aliasupdate},
    {"ft.cursor|del", CommandCode::ft_cursor_del},
    {"ft.drop", CommandCode::ft_drop},
    {"function|kill", CommandCode::function_kill},
    {"hello", CommandCode::hello},
    {"increx", CommandCode::increx},
    {"migrate", CommandCode::migrate},
    {"mset", CommandCode::mset},
    {"multi", CommandCode::multi},
    {"ping", CommandCode::ping},
    {"psubscribe", CommandCode::psubscribe},
    {"publish", CommandCode::publish},
    {"punsubscribe", CommandCode::punsubscribe},
    {"quit", CommandCode::quit},
    {"replconf", CommandCode::replconf},
    {"replicaof", CommandCode::replicaof},
    {"reset", CommandCode::reset},
    {"select", CommandCode::select},
    {"slaveof", CommandCode::slaveof},
    {"sort", CommandCode::sort},
    {"sort_ro", CommandCode::sort_ro},
    {"spublish", CommandCode::spublish},
    {"ssubscribe", CommandCode::ssubscribe},
    {"subscribe", CommandCode::subscribe},
    {"sunsubscribe", CommandCode::sunsubscribe},
    {"swapdb", CommandCode::swapdb},
    {"time", CommandCode::time},
    {"unsubscribe", CommandCode::unsubscribe},
    {"unwatch", CommandCode::unwatch},
    {"wait", CommandCode::wait},
    {"watch", CommandCode::watch},
    {"zadd", CommandCode::zadd},
};

}  // namespace

std::span<const CodedCommand> coded_commands() { return kCodedCommands; }

CommandCode command_code_of(std::string_view full_name) {
  for (const CodedCommand& command : kCodedCommands) {
    if (command.full_name == full_name) return command.code;
  }
  return CommandCode::other;
}

}  // namespace quorate::redis
