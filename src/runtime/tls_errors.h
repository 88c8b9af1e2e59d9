// These functions convert OpenSSL's error queue to messages. Thread: any; each has its own queue.
#pragma once

#include <string>

#include "quorate/runtime/error.h"
#include "quorate/runtime/tls.h"

namespace quorate::runtime {

// Returns "<what>: <OpenSSL's reason>", and clears the error queue.
std::unexpected<Error> fail_tls(const std::string& what);

// Returns why the last call on the session failed, prefixed with kTlsErrorPrefix, or an empty
// string if OpenSSL has recorded no cause. Clears the error queue.
std::string session_failure(const ssl_st& session);

}  // namespace quorate::runtime
