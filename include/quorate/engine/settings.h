// Settings is the interface through which CONFIG GET and CONFIG SET reach the configuration.
//
// The command parses its arguments and writes the reply. Names, types, limits and error texts
// belong to the implementation (server::ConfigStore). Names are case-insensitive. Thread: the
// control thread only; a shard that runs CONFIG posts the call there and waits for the result.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "quorate/cluster/shared_texts.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class Settings {
 public:
  // Both views live only until the sink returns.
  using Sink = std::function<void(std::string_view name, std::string_view value)>;
  using Change = std::pair<std::string_view, std::string_view>;  // name, value

  virtual ~Settings() = default;

  // Passes every setting that matches one of the glob patterns to `sink`, once, ordered by name. As
  // in Redis 7.2, a pattern without *, ? or [ is a name and is returned as the client spelled it,
  // an older name of a directive (slave-read-only) is a setting of its own, and unknown names are
  // silently left out.
  virtual void get(std::span<const std::string_view> patterns, const Sink& sink) const = 0;

  // Applies all changes or none. The error's message is what Redis 7.2 replies after "ERR ", such
  // as "CONFIG SET failed (possibly related to argument 'maxmemory') - argument must be a memory
  // value".
  [[nodiscard]] virtual runtime::Status set(std::span<const Change> changes) = 0;

  // Returns the current values of those among the named settings that all nodes share, as texts of
  // TextKind::directive.
  virtual cluster::SharedTexts shared_texts(std::span<const std::string> names) const = 0;

  // Writes the settings to the configuration file with which the server was started.
  [[nodiscard]] virtual runtime::Status rewrite() = 0;

  // Returns the text of the aclfile (acl_text.h). It fails if there is no such file.
  [[nodiscard]] virtual runtime::Result<std::string> read_users() const = 0;
  [[nodiscard]] virtual runtime::Status write_users(const std::string& lines) = 0;
};

}  // namespace quorate::redis
