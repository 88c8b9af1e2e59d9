// Builds the replies to COMMAND and its subcommands from the command table. They have exactly the
// structure of Redis 7.2's, in RESP2 and RESP3.
//
// `args` is the whole request ("COMMAND", "INFO", "get", ...), and its arity has been checked.
// Commands are listed in the order of their registration; Redis leaves the order unspecified.
// Thread: any; the table is constant.
#pragma once

#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

// COMMAND
void reply_command(const CommandTable& table, Args args, ReplyWriter& reply);
// COMMAND COUNT
void reply_command_count(const CommandTable& table, Args args, ReplyWriter& reply);
// COMMAND INFO [name ...]. An unknown name yields null.
void reply_command_info(const CommandTable& table, Args args, ReplyWriter& reply);
// COMMAND DOCS [name ...]. Unknown names are omitted.
void reply_command_docs(const CommandTable& table, Args args, ReplyWriter& reply);
// COMMAND LIST [FILTERBY <MODULE name | ACLCAT category | PATTERN pattern>]
void reply_command_list(const CommandTable& table, Args args, ReplyWriter& reply);
// COMMAND GETKEYS command [arg ...]
void reply_command_getkeys(const CommandTable& table, Args args, ReplyWriter& reply);
// COMMAND GETKEYSANDFLAGS command [arg ...]
void reply_command_getkeysandflags(const CommandTable& table, Args args, ReplyWriter& reply);

// Writes the reply to MODULE LIST, which HELLO includes too.
void reply_module_list(ReplyWriter& reply, const CommandTable& table);

}  // namespace quorate::redis
