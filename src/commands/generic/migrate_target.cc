#include "commands/generic/migrate_target.h"

#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis {

void MigrateTarget::call(std::string command, Responded responded) {
  QUORATE_ASSERT(!responded_);
  responded_ = std::move(responded);
  if (failed_) return fail();
  if (!connection_.is_open()) connection_.open(loop_, connector_, host_, port_, timeout_us_);
  connection_.output() = std::move(command);
  connection_.set_timeout(timeout_us_);
  connection_.flush();
}

void MigrateTarget::fail() {
  failed_ = true;
  std::string_view error = "IOERR error or timeout reading to target instance";
  if (connection_.is_writing()) error = "IOERR error or timeout writing to target instance";
  if (!connection_.has_connected()) error = "IOERR error or timeout connecting to the client";
  connection_.close();
  if (responded_) std::exchange(responded_, nullptr)(runtime::fail(std::string(error)));
}

// A command is written in pieces, so that the timeout applies to each piece.
void MigrateTarget::on_written() {
  connection_.set_timeout(timeout_us_);
  on_input();
}

void MigrateTarget::on_input() {
  const std::string_view reply = connection_.input();
  if (!responded_ || reply.size() > kReplyBytesMax) return fail();
  const size_t end = reply.find("\r\n");
  if (connection_.is_writing() || end == std::string_view::npos) return;
  if (end + 2 != reply.size()) return fail();
  connection_.set_timeout(0);
  std::exchange(responded_, nullptr)(connection_.take_input().substr(0, end));
}

}  // namespace quorate::redis
