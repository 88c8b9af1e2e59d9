// What OpenSSL says went wrong, as an error. Thread: any; OpenSSL keeps errors by thread.
#pragma once

#include <string>

#include "quorate/runtime/error.h"
#include "quorate/runtime/tls.h"

namespace quorate::runtime {

// "<what>: <OpenSSL's reason>". Forgets what OpenSSL has noted.
std::unexpected<Error> fail_tls(const std::string& what);

// Why the last call on the session has failed, beginning with kTlsErrorPrefix; empty if OpenSSL
// has noted no cause. Forgets what OpenSSL has noted.
std::string session_failure(const ssl_st& session);

}  // namespace quorate::runtime
