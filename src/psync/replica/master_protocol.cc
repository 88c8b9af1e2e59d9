#include "quorate/psync/replica/master_protocol.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr size_t kMarkBytes = 40;

std::string encoded(std::initializer_list<std::string_view> arguments) {
  std::string bytes;
  append_command(bytes, arguments);
  return bytes;
}

// Escapes the text so that it is safe to log.
std::string escaped(std::string_view text) {
  std::string safe = quoted(text);
  return safe.substr(1, safe.size() - 2);
}

// `reply` is that of INFO or of HELLO. Valkey and Quorate also report the version of a Redis.
ServerKind kind_of_server(std::string_view reply) {
  if (reply.contains("quorate_version:")) return ServerKind::redis;
  if (reply.contains("valkey_version:") || reply.contains("\nvalkey\r")) return ServerKind::valkey;
  for (const std::string_view field :
       {"redis_version:", "\nversion\r\n$5\r\n", "\nversion\r\n$6\r\n"}) {
    if (const size_t at = reply.find(field); at != reply.npos)
      return redis_of_version(reply.substr(at + field.size()));
  }
  return ServerKind::redis;
}

}  // namespace

MasterProtocol::MasterProtocol(const Introduction& introduction, std::optional<StreamPosition> from,
                               Listener& listener)
    : listener_(listener), from_(std::move(from)), is_backup_(introduction.is_backup) {
  const Credentials& credentials = introduction.credentials;
  using Kind = HandshakeStep::Kind;
  if (credentials.has_password()) {
    handshake_.push_back({Kind::auth});
    append_auth(handshake_.back().command, credentials);
  }
  handshake_.push_back({Kind::ping, encoded({"PING"})});
  handshake_.push_back(
      {Kind::replconf, encoded({"REPLCONF", "listening-port", std::to_string(introduction.port)})});
  handshake_.push_back({Kind::replconf, encoded({"REPLCONF", "capa", "eof", "capa", "psync2"})});
  // Without this, Valkey 9 omits the expiry times of hash fields. Redis refuses the option.
  handshake_.push_back({Kind::replconf, encoded({"REPLCONF", "version", "9.0.0"})});
  send_next();
}

void MasterProtocol::send_next() {
  if (handshake_step_ < handshake_.size()) {
    output_ += handshake_[handshake_step_].command;
    return;
  }
  stage_ = Stage::info;
  output_ += encoded({"INFO", "server"});
}

void MasterProtocol::send_psync() {
  stage_ = Stage::psync;
  const std::string id = from_ ? from_->replication_id : "?";
  const std::string offset = from_ ? std::to_string(from_->offset + 1) : "-1";
  // Redis ignores a fourth word that it does not know.
  output_ += is_backup_ ? encoded({"PSYNC", id, offset, "BACKUP"}) : encoded({"PSYNC", id, offset});
}

void MasterProtocol::acknowledge(uint64_t offset) {
  output_ += encoded({"REPLCONF", "ACK", std::to_string(offset)});
}

runtime::Status MasterProtocol::receive(std::string_view bytes) {
  while (!bytes.empty() && !stopped_) {
    if (stage_ == Stage::stream) {
      listener_.on_stream_bytes(bytes);
      return {};
    }
    if (stage_ == Stage::rdb_marked) {
      read_marked_rdb(bytes);
      return {};
    }
    if (stage_ == Stage::info || stage_ == Stage::hello) {
      if (auto status = read_mode(bytes); !status) return status;
      continue;
    }
    if (stage_ == Stage::rdb_sized) {
      const auto size = static_cast<size_t>(std::min<uint64_t>(rdb_bytes_left_, bytes.size()));
      listener_.on_rdb_bytes(bytes.substr(0, size));
      bytes.remove_prefix(size);
      rdb_bytes_left_ -= size;
      if (rdb_bytes_left_ == 0) end_rdb();
      continue;
    }
    const size_t end = bytes.find('\n');
    line_ += bytes.substr(0, end);
    if (line_.size() > kLineBytesMax) return runtime::fail("the master's reply is too long");
    if (end == std::string_view::npos) return {};
    bytes.remove_prefix(end + 1);
    if (line_.ends_with('\r')) line_.pop_back();
    const std::string line = std::exchange(line_, {});
    // Empty lines are keepalives.
    if (line.empty()) continue;
    if (auto status = on_line(line); !status) return status;
  }
  return {};
}

runtime::Status MasterProtocol::on_line(std::string_view line) {
  switch (stage_) {
    case Stage::handshake:
      return on_handshake_reply(line);
    case Stage::psync:
      return on_psync_reply(line);
    default:
      return on_rdb_header(line);
  }
}

runtime::Status MasterProtocol::on_handshake_reply(std::string_view line) {
  const HandshakeStep::Kind kind = handshake_[handshake_step_].kind;
  const bool refused = line.starts_with('-');
  const ErrorCode code = code_in_reply(line);
  // Older masters do not know every REPLCONF option, which is harmless.
  const bool serious = kind != HandshakeStep::Kind::replconf || line.starts_with("-NOAUTH") ||
                       line.starts_with("-NOPERM");
  // The error for AUTH may contain the password, so only its code is reported.
  if (refused && kind == HandshakeStep::Kind::auth) {
    return runtime::fail(code,
                         "AUTH is answered with " + escaped(runtime::next_word(line)).substr(1));
  }
  if (refused && serious) return runtime::fail(code, escaped(line.substr(1)));
  if (!refused && !line.starts_with('+')) {
    return runtime::fail("this is not a master: it replies " + quoted(line));
  }
  ++handshake_step_;
  send_next();
  return {};
}

// A user for replication often lacks the permission for INFO. HELLO needs none, but Redis 5 does
// not know it, so its refusal is no error.
runtime::Status MasterProtocol::read_mode(std::string_view& bytes) {
  const size_t before = line_.size();
  line_ += bytes.substr(0, kModeReplyBytesMax);
  const size_t size = reply_bytes(line_);
  bytes.remove_prefix(std::max(before, size == 0 ? line_.size() : size) - before);
  if (size == 0) {
    const uint64_t announced = ReplyReader(line_).number('$');
    if (std::max<uint64_t>(announced, line_.size()) <= kModeReplyBytesMax) return {};
    return runtime::fail("the master's reply to INFO or HELLO is too long");
  }
  const std::string reply = std::exchange(line_, {}).substr(0, size);
  if (stage_ == Stage::info && is_error(reply)) {
    stage_ = Stage::hello;
    output_ += encoded({"HELLO", "2"});
    return {};
  }
  master_kind_ = kind_of_server(reply);
  // INFO has the field redis_mode or, in Valkey, server_mode. A node of Quorate sends all keys of
  // its cluster.
  if (stage_ == Stage::hello
          ? reply.contains("\nmode\r\n$7\r\ncluster\r")
          : reply.contains("_mode:cluster") && !reply.contains("quorate_version:")) {
    listener_.on_cluster_node();
  }
  send_psync();
  return {};
}

runtime::Status MasterProtocol::on_psync_reply(std::string_view line) {
  const ErrorCode code = code_in_reply(line);
  const std::string_view reply = runtime::next_word(line);
  if (reply == "+CONTINUE" && from_) {
    const std::string id(line.empty() ? std::string_view(from_->replication_id)
                                      : runtime::next_word(line));
    stage_ = Stage::stream;
    listener_.on_partial_resync(id);
    return {};
  }
  if (reply == "+FULLRESYNC") {
    after_rdb_ = {};
    after_rdb_.replication_id = runtime::next_word(line);
    const auto offset = runtime::number_in(runtime::next_word(line));
    if (offset && !after_rdb_.replication_id.empty()) {
      after_rdb_.offset = *offset;
      stage_ = Stage::rdb_header;
      return {};
    }
  }
  if (!reply.starts_with('-')) return runtime::fail("the master does not understand PSYNC");
  return runtime::fail(code, escaped(reply.substr(1)) + " " + escaped(line));
}

runtime::Status MasterProtocol::on_rdb_header(std::string_view line) {
  constexpr std::string_view kMarked = "$EOF:";
  if (line.starts_with(kMarked) && line.size() == kMarked.size() + kMarkBytes) {
    mark_ = line.substr(kMarked.size());
    stage_ = Stage::rdb_marked;
    listener_.on_rdb_begin(after_rdb_, std::nullopt);
    return {};
  }
  const auto bytes = line.starts_with('$') ? runtime::number_in(line.substr(1)) : std::nullopt;
  if (!bytes || *bytes == 0) {
    return runtime::fail("the master sends no keys, but " + quoted(line));
  }
  rdb_bytes_left_ = *bytes;
  stage_ = Stage::rdb_sized;
  listener_.on_rdb_begin(after_rdb_, bytes);
  return {};
}

// In a diskless transfer the mark is the last thing that the master sends before the first REPLCONF
// ACK, so only the end of the input needs to be checked.
void MasterProtocol::read_marked_rdb(std::string_view bytes) {
  tail_ += bytes;
  const bool ended = tail_.ends_with(mark_);
  const size_t rdb_bytes = tail_.size() - std::min(tail_.size(), kMarkBytes);
  if (rdb_bytes != 0) listener_.on_rdb_bytes(std::string_view(tail_).substr(0, rdb_bytes));
  tail_.erase(0, rdb_bytes);
  if (ended) end_rdb();
}

void MasterProtocol::end_rdb() {
  tail_.clear();
  stage_ = Stage::stream;
  listener_.on_rdb_end();
}

}  // namespace quorate::redis
