// The directive table defines every directive once, for the configuration file, the command line,
// CONFIG GET and CONFIG SET.
//
// Typed directives are fields of Config. Ignored directives are those of Redis that have no effect
// in Quorate; they are stored as text in Config::ignored. A directive's default is what get()
// returns for Config{}, and is defined nowhere else.
//
// Thread: any. The table is built on first use and never changes.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/config/config.h"
#include "quorate/config/config_values.h"

namespace quorate::server {

// Flags of a directive.
inline constexpr uint16_t kMutable = 1;    // CONFIG SET may change it
inline constexpr uint16_t kSensitive = 2;  // its value is never shown in an error or a log
inline constexpr uint16_t kWords = 4;  // takes any number of words; arguments are split at spaces
// Each line of a file adds to its value, and an empty value clears it.
inline constexpr uint16_t kAccumulates = 8;
inline constexpr uint16_t kHidden = 16;    // CONFIG GET finds it only by name, not by pattern
inline constexpr uint16_t kFileOnly = 32;  // CONFIG GET and CONFIG SET do not know it
inline constexpr uint16_t kIgnored = 64;   // it has no effect in Quorate
// The directive is ignored, except when an empty node loads the files that a Redis has left.
inline constexpr uint16_t kForRedisFiles = 128;
// All nodes of a cluster need the same value, so CONFIG SET refuses NODES LOCAL, and no node may
// refuse the cluster's value.
inline constexpr uint16_t kShared = 256;
// With kShared: CONFIG SET changes it on all nodes even under `cluster-enabled yes`.
inline constexpr uint16_t kAlwaysShared = 512;
// It describes a machine, so CONFIG SET changes it on one node.
inline constexpr uint16_t kLocal = 1024;
// The cluster stores it as a digest in the rules of the default user, and never in plain text.
inline constexpr uint16_t kInUsers = 2048;

struct Directive {
  std::string_view name;
  std::string_view alias;  // an older name in Redis, or empty
  std::string type;        // for the documentation, such as "yes or no" or "0..65535"
  uint16_t flags = 0;
  std::string_view summary;  // one line; empty for ignored directives
  // Parses and stores the value. Only apply_directive() calls this, with exactly one word unless
  // the directive has kWords. After an error the Config may be partly changed and must be
  // discarded.
  std::function<runtime::Status(Config&, Words)> set;
  // Returns the value as one string, which apply_directive() accepts as its only word.
  std::function<std::string(const Config&)> get;

  [[nodiscard]] bool has(uint16_t flag) const { return (flags & flag) != 0; }
};

// Returns the typed directives in the order of conf/quorate.conf, followed by the ignored ones.
[[nodiscard]] const std::vector<Directive>& directives();

// Looks up a name or alias case-insensitively. Returns nullptr if it is unknown.
[[nodiscard]] const Directive* find_directive(std::string_view name);

// Whether the cluster stores what CONFIG SET assigns to the directive, which may be null, so that
// it holds on all nodes (dispatch/routing/shared_definitions.h).
[[nodiscard]] bool is_cluster_wide(const Directive* directive, const Config& config);

// Sets a directive from the words of a line, or from the single string of CONFIG SET. An error
// contains only the reason, without the directive or the place.
[[nodiscard]] runtime::Status apply_directive(const Directive& directive, Config& config,
                                              Words words);

// A set of directives whose values contradict each other, and the reason.
struct Contradiction {
  std::vector<std::string_view> directives;
  std::string reason;
};
[[nodiscard]] std::optional<Contradiction> contradiction_in(const Config& config);
// The part of that check which CONFIG SET can make fail.
[[nodiscard]] std::optional<Contradiction> mutable_contradiction_in(const Config& config);
[[nodiscard]] std::optional<Contradiction> region_contradiction_in(const Config& config);
[[nodiscard]] std::optional<Contradiction> eviction_contradiction_in(const Config& config);
[[nodiscard]] runtime::Status check_region_name(std::string_view name);

// Fails if the value of an ignored directive asks for a protection that this server does not give.
// REQUIRES: the words are valid in Redis.
[[nodiscard]] runtime::Status check_protection(std::string_view directive, Words words);

// Each of these appends one section of the table.
void add_typed_directives(std::vector<Directive>& table);
void add_tls_directives(std::vector<Directive>& table);
void add_replication_directives(std::vector<Directive>& table);
void add_cluster_directives(std::vector<Directive>& table);
void add_series_directives(std::vector<Directive>& table);
void add_eviction_directives(std::vector<Directive>& table);
void add_region_directives(std::vector<Directive>& table);
void add_ignored_directives(std::vector<Directive>& table);

}  // namespace quorate::server
