#include "psync/replica/master_protocol.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/quoted_text.h"

namespace quorate::redis {
namespace {

constexpr size_t kMarkBytes = 40;

std::string encoded(std::initializer_list<std::string_view> words) {
  std::string bytes;
  append_command(bytes, words);
  return bytes;
}

// Safe to be logged.
std::string shown(std::string_view text) {
  std::string safe = quoted(text);
  return safe.substr(1, safe.size() - 2);
}

std::string_view next_word(std::string_view& line) {
  const size_t end = std::min(line.find(' '), line.size());
  const std::string_view word = line.substr(0, end);
  line.remove_prefix(std::min(end + 1, line.size()));
  return word;
}

std::optional<uint64_t> number_in(std::string_view text) {
  uint64_t number = 0;
  const char* const end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc{} || at != end || text.empty()) return std::nullopt;
  return number;
}

}  // namespace

MasterProtocol::MasterProtocol(const Introduction& introduction, std::optional<StreamPosition> from,
                               Listener& listener)
    : listener_(listener), from_(std::move(from)) {
  const auto& [user, password, port] = introduction;
  if (!password.empty()) {
    greetings_.push_back(user.empty() ? encoded({"AUTH", password})
                                      : encoded({"AUTH", user, password}));
  }
  greetings_.push_back(encoded({"PING"}));
  greetings_.push_back(encoded({"REPLCONF", "listening-port", std::to_string(port)}));
  greetings_.push_back(encoded({"REPLCONF", "capa", "eof", "capa", "psync2"}));
  // Without it Valkey 9 leaves out when fields of hashes expire. Redis does not know it.
  greetings_.push_back(encoded({"REPLCONF", "version", "9.0.0"}));
  greetings_.push_back(encoded({"INFO", "server"}));
  ask_next();
}

void MasterProtocol::ask_next() {
  if (greeted_ < greetings_.size()) {
    output_ += greetings_[greeted_];
    return;
  }
  stage_ = Stage::asking;
  const std::string id = from_ ? from_->replication_id : "?";
  output_ += encoded({"PSYNC", id, from_ ? std::to_string(from_->offset + 1) : "-1"});
}

void MasterProtocol::acknowledge(uint64_t offset) {
  output_ += encoded({"REPLCONF", "ACK", std::to_string(offset)});
}

runtime::Status MasterProtocol::receive(std::string_view bytes) {
  while (!bytes.empty()) {
    if (stage_ == Stage::stream) {
      listener_.stream_comes(bytes);
      return {};
    }
    if (stage_ == Stage::keys_marked) {
      take_marked(bytes);
      return {};
    }
    if (stage_ == Stage::info) {
      take_info(bytes);
      continue;
    }
    if (stage_ == Stage::keys_counted) {
      const auto size = static_cast<size_t>(std::min<uint64_t>(key_bytes_left_, bytes.size()));
      listener_.keys_come(bytes.substr(0, size));
      bytes.remove_prefix(size);
      key_bytes_left_ -= size;
      if (key_bytes_left_ == 0) end_keys();
      continue;
    }
    const size_t end = bytes.find('\n');
    line_ += bytes.substr(0, end);
    if (line_.size() > kLineBytesMax) return runtime::fail("the master answers what is no reply");
    if (end == std::string_view::npos) return {};
    bytes.remove_prefix(end + 1);
    if (line_.ends_with('\r')) line_.pop_back();
    const std::string line = std::exchange(line_, {});
    // Empty ones only say that the master is there.
    if (line.empty()) continue;
    if (auto taken = take_line(line); !taken) return taken;
  }
  return {};
}

runtime::Status MasterProtocol::take_line(std::string_view line) {
  switch (stage_) {
    case Stage::greeting:
      return take_greeting(line);
    case Stage::asking:
      return take_sync_answer(line);
    default:
      return take_keys_head(line);
  }
}

runtime::Status MasterProtocol::take_greeting(std::string_view line) {
  if (greeted_ + 1 == greetings_.size()) return take_info_head(line);
  const bool about_replica = greetings_[greeted_].find("REPLCONF") != std::string::npos;
  const bool refused = line.starts_with('-');
  // Older masters do not know all of REPLCONF, and need not.
  const bool serious = !about_replica || line.starts_with("-NOAUTH") || line.starts_with("-NOPERM");
  // What is wrong with AUTH may name the password.
  const bool about_password = greetings_[greeted_].find("AUTH") != std::string::npos;
  if (refused && about_password) {
    return runtime::fail("AUTH is answered with " + shown(next_word(line)).substr(1));
  }
  if (refused && serious) return runtime::fail(shown(line.substr(1)));
  if (!refused && !line.starts_with('+')) {
    return runtime::fail("this is no master: it answers " + quoted(line));
  }
  ++greeted_;
  ask_next();
  return {};
}

// A user for replication often lacks the permission for INFO, so any reply will do.
runtime::Status MasterProtocol::take_info_head(std::string_view line) {
  ++greeted_;
  const auto bytes = line.starts_with('$') ? number_in(line.substr(1)) : std::nullopt;
  if (bytes.value_or(0) == 0) {
    ask_next();
    return {};
  }
  if (*bytes > kInfoBytesMax) return runtime::fail("the master's reply to INFO is too long");
  info_bytes_ = static_cast<size_t>(*bytes);
  stage_ = Stage::info;
  return {};
}

void MasterProtocol::take_info(std::string_view& bytes) {
  const size_t size = std::min(info_bytes_ - line_.size(), bytes.size());
  line_ += bytes.substr(0, size);
  bytes.remove_prefix(size);
  if (line_.size() < info_bytes_) return;
  const std::string info = std::exchange(line_, {});
  // The field is redis_mode or, in Valkey, server_mode. A node of Quorate sends all keys of its
  // cluster.
  master_is_shard_ = info.find("_mode:cluster") != std::string::npos &&
                     info.find("quorate_version:") == std::string::npos;
  ask_next();
}

runtime::Status MasterProtocol::take_sync_answer(std::string_view line) {
  const std::string_view answer = next_word(line);
  if (answer == "+CONTINUE" && from_) {
    const std::string id(line.empty() ? std::string_view(from_->replication_id) : next_word(line));
    stage_ = Stage::stream;
    listener_.stream_goes_on(id);
    return {};
  }
  if (answer == "+FULLRESYNC") {
    behind_keys_ = {};
    behind_keys_.replication_id = next_word(line);
    const auto offset = number_in(next_word(line));
    if (offset && !behind_keys_.replication_id.empty()) {
      behind_keys_.offset = *offset;
      stage_ = Stage::keys_head;
      return {};
    }
  }
  if (!answer.starts_with('-')) return runtime::fail("the master does not understand PSYNC");
  return runtime::fail(shown(answer.substr(1)) + " " + shown(line));
}

runtime::Status MasterProtocol::take_keys_head(std::string_view line) {
  constexpr std::string_view kMarked = "$EOF:";
  if (line.starts_with(kMarked) && line.size() == kMarked.size() + kMarkBytes) {
    mark_ = line.substr(kMarked.size());
    stage_ = Stage::keys_marked;
    listener_.keys_begin(behind_keys_, std::nullopt);
    return {};
  }
  const auto bytes = line.starts_with('$') ? number_in(line.substr(1)) : std::nullopt;
  if (!bytes || *bytes == 0) {
    return runtime::fail("the master sends no keys, but " + quoted(line));
  }
  key_bytes_left_ = *bytes;
  stage_ = Stage::keys_counted;
  listener_.keys_begin(behind_keys_, bytes);
  return {};
}

// The mark is the last that comes before the first acknowledgement.
void MasterProtocol::take_marked(std::string_view bytes) {
  held_ += bytes;
  const bool ended = held_.ends_with(mark_);
  const size_t keys = held_.size() - std::min(held_.size(), kMarkBytes);
  if (keys != 0) listener_.keys_come(std::string_view(held_).substr(0, keys));
  held_.erase(0, keys);
  if (ended) end_keys();
}

void MasterProtocol::end_keys() {
  held_.clear();
  stage_ = Stage::stream;
  listener_.keys_end();
}

}  // namespace quorate::redis
