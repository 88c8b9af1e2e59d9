#include "quorate/protocol/table/migrate_options.h"

#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

MigrateOptions MigrateOptions::parse(Args args) {
  MigrateOptions options;
  for (size_t at = kOptionsAt; at < args.size(); ++at) {
    const size_t left = args.size() - at - 1;
    const size_t credentials = same_name(args[at], "AUTH")    ? 1
                               : same_name(args[at], "AUTH2") ? 2
                                                              : 0;
    if (same_name(args[at], "COPY")) {
      options.copy = true;
    } else if (same_name(args[at], "REPLACE")) {
      options.replace = true;
    } else if (credentials != 0 && credentials <= left) {
      options.credentials = args.subspan(at + 1, credentials);
      at += credentials;
    } else if (same_name(args[at], "KEYS")) {
      options.first_key = at + 1;
      options.keys = args[kKeyAt].empty() ? left : 0;
      if (!args[kKeyAt].empty() && options.error.empty()) {
        options.error =
            "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string";
      }
      break;
    } else {
      options.error = "ERR syntax error";
    }
  }
  return options;
}

}  // namespace quorate::redis
