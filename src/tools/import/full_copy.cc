#include "tools/import/full_copy.h"

#include <array>
#include <span>
#include <string>
#include <utility>

#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/glob.h"
#include "quorate/psync/remote/import_ops.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_file.h"

#include "tools/import/key_pages.h"

namespace quorate::redis {
namespace {

// The target serves no other client while it runs a RESTORE.
constexpr uint64_t kRestoredBytesMax = uint64_t{8} << 20;

// Returns the DUMP payload of the key that the reader has just returned, or an empty one if the
// value is large.
runtime::Result<std::string> read_payload(RdbFileReader& reader, RdbEncoding encoding,
                                          runtime::File& file, uint64_t file_bytes) {
  const uint64_t left = reader.bytes_left();
  RdbVisitor ignoring;
  if (auto read = reader.read_value(ignoring); !read) return std::unexpected(read.error());
  const uint64_t bytes = left - reader.bytes_left();
  if (bytes > kRestoredBytesMax) return std::string();
  std::string value(1 + bytes, static_cast<char>(encoding));
  const auto read = file.read_at(file_bytes - left, std::span(value).subspan(1));
  if (!read) return std::unexpected(read.error());
  return seal_payload(std::move(value));
}

// An unreadable file would be unreadable again.
std::unexpected<runtime::Error> unreadable_rdb(const runtime::Error& error) {
  return runtime::fail(runtime::ErrorCode::refused, "The source's RDB file: " + error.message);
}

}  // namespace

bool is_selected(const ImportJob& copying, unsigned db, std::string_view key) {
  return copying.source.url.db.value_or(db) == db &&
         (copying.pattern.empty() || copying.pattern == "*" || glob_match(copying.pattern, key));
}

runtime::Result<KeyHashes> write_rdb_keys(Worker& worker, const ImportJob& copying,
                                          runtime::File& file, ChangeWriter& writer,
                                          StaleKeys& stale) {
  const auto file_bytes = file.size();
  if (!file_bytes) return unreadable_rdb(file_bytes.error());
  RdbFileReader reader(file, *file_bytes);
  KeyHashes written;
  const uint64_t began_us = worker.loop().clock().monotonic_us();
  while (true) {
    const auto next = reader.next();
    if (!next) return unreadable_rdb(next.error());
    if (!*next) break;
    const RdbKey& key = **next;
    const auto db = static_cast<unsigned>(key.db);
    if (!is_selected(copying, db, key.name)) continue;
    const auto payload = read_payload(reader, key.encoding, file, *file_bytes);
    if (!payload) return unreadable_rdb(payload.error());
    written.insert(hash_of(key.name, db));
    if (payload->empty()) {
      stale.value_failed(db, key.name, "");
      continue;
    }
    const std::string expiry = std::to_string(key.expiry_ms);
    const std::array<std::string_view, 6> restore{"RESTORE", key.name,  expiry,
                                                  *payload,  "REPLACE", "ABSTTL"};
    if (auto sent = writer.write(worker, db, restore); !sent) return std::unexpected(sent.error());
    const uint64_t due_us = began_us + written.size() * 1'000'000 / copying.keys_per_second;
    const uint64_t now_us = worker.loop().clock().monotonic_us();
    constexpr uint64_t kSleepMinUs = 20'000;
    if (due_us < now_us + kSleepMinUs) continue;
    if (auto sent = writer.flush(worker); !sent) return std::unexpected(sent.error());
    worker.sleep(due_us - now_us);
  }
  if (auto sent = writer.flush(worker); !sent) return std::unexpected(sent.error());
  return written;
}

runtime::Status remove_other_keys(Worker& worker, const ImportJob& copying, const KeyHashes& kept,
                                  uint64_t& removed) {
  const auto target = read_topology(worker, copying.target);
  if (!target) return std::unexpected(target.error());
  const auto remove = [&](Worker& own, Servers& servers, const KeyPage& page) -> runtime::Status {
    CommandPipeline removals;
    for (const std::string& key : page.keys) {
      if (!kept.contains(hash_of(key, page.db))) removals.add({"UNLINK", key});
    }
    if (removals.count() == 0) return {};
    const auto replies = servers.target.execute(own, page.db, removals);
    if (!replies) return std::unexpected(replies.error());
    for (const std::string_view reply : (*replies)->each) {
      if (code_in_reply(reply) == ErrorCode::no_permission) {
        return servers.target.refusal("UNLINK", reply);
      }
      if (is_error(reply)) return runtime::fail(failure_of("UNLINK", reply));
      ++removed;
    }
    return {};
  };
  return for_each_page(worker, copying, {{.server = copying.source}, *target}, Side::target,
                       remove);
}

}  // namespace quorate::redis
