// Errors are values: every function of Quorate that can fail returns a Result or a Status.
//
// An Error has a message with the place and the reason, suitable for a log line or a client. A
// caller decides by its code or its errno, and never by the message. Success is cheap: checking a
// Status tests one flag. Thread: values, no shared state.
#pragma once

#include <cstdint>
#include <cstring>
#include <expected>
#include <string>
#include <utility>

namespace quorate::runtime {

// protocol/resp/error_reply.h has the words with which the codes begin an error reply.
enum class ErrorCode : uint8_t {
  other,
  // The cluster cannot serve the request.
  try_again,    // It has had no effect, and may succeed soon.
  unsettled,    // The same, because a new leader is still catching up.
  not_leased,   // The same, because a replica has no read lease.
  lacks_links,  // The same, because the command needs keys that it does not name.
  locked,       // The same, because other transactions have locked its keys.
  no_quorum,
  uncertain,  // It may have taken effect.
  cluster_down,
  // The node refuses the request, whatever its keys contain.
  loading,
  disk_failed,
  out_of_memory,
  read_only,
  not_owner,
  busy,
  no_script,
  moved,
  no_permission,
  exec_aborted,
  // The key holds another type.
  wrong_type,
  no_index,  // A shard lacks the definition of a search index, which has just changed.
  no_library,
  filter_full,
  // The following codes never reach a client.
  unreachable,      // No TCP connection was made. The message names the address.
  refused,          // A server has refused a tool or a node, and would do so again.
  address_reused,   // The same, because the peer is not the member that had its address.
  foreign_cluster,  // The same, because both nodes have the data of different clusters.
  release_too_old,  // The same, because the peer's data format is older than the last release's.
  access_denied,    // Another region has refused the password or the user of a link.
  tls_failed,       // TLS needs an operator's attention, as with an untrusted certificate.
  awaits_absent_voter,  // Only an absent voter may have some acknowledged changes.
};

struct Error {
  int errno_value = 0;  // 0 when no system call was involved
  std::string message;  // what failed, where and why; no trailing newline
  ErrorCode code = ErrorCode::other;

  static Error with_code(ErrorCode code, std::string message) {
    return Error{0, std::move(message), code};
  }
  // "<what>: <strerror(errno_value)>" for a failed system call.
  static Error from_errno(int errno_value, const std::string& what) {
    return Error{errno_value, what + ": " + std::strerror(errno_value)};
  }
};

template <class T>
using Result = std::expected<T, Error>;
using Status = Result<void>;

inline std::unexpected<Error> fail(std::string message) {
  return std::unexpected(Error{0, std::move(message)});
}

inline std::unexpected<Error> fail(ErrorCode code, std::string message) {
  return std::unexpected(Error::with_code(code, std::move(message)));
}

inline std::unexpected<Error> fail_errno(int errno_value, const std::string& what) {
  return std::unexpected(Error::from_errno(errno_value, what));
}

}  // namespace quorate::runtime
