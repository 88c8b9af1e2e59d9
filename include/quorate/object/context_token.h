// A context token is a causal context encoded as opaque, printable text. A client receives it from
// DYN.GET and passes it to DYN.PUT, like the context in Dynamo's get() and put().
//
//   token = base64url, unpadded, of: format u8 | context | HMAC-SHA256, its first 16 bytes
//   context = actors, { node id, epoch, runs, { gap, length } … } …
//
// A token identifies actors by node id and epoch, because handles are local to a node (dot.h), and
// sorts them, so every node produces the same token for the same key and context. A token is valid
// for one key in one database only.
//
// The HMAC stops a client from claiming to have seen versions that it never read. It mainly guards
// against mistakes, since a client that may write a key may delete it anyway. The HMAC key is
// therefore derived from the cluster key, which all members share and no client learns. It is not
// derived from cluster-secret, because changing that would invalidate the clients' tokens.
//
// NamedContext is the token's content without the HMAC; its decoder treats the input as untrusted.
// Thread: values. Errors: open() returns a message that is meant for the client. See
// docs/internals/merging.md and docs/internals/cluster.md.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/causal_context.h"
#include "quorate/object/dot.h"
#include "quorate/runtime/digest.h"
#include "quorate/runtime/error.h"

namespace quorate::object {

struct NamedContext {
  // All dots of `actor` from `first` to `last`, both included.
  struct Run {
    Actor actor;
    uint64_t first = 0;
    uint64_t last = 0;

    friend auto operator<=>(const Run&, const Run&) = default;
  };

  std::vector<Run> runs;  // ascending; those of one actor never touch

  static NamedContext of(const CausalContext& context, const ActorTable& actors);
  // Converts to local handles. Dots of actors that are not in the table are omitted.
  [[nodiscard]] CausalContext known_to(const ActorTable& actors) const;

  void encode(std::string& out) const;
  // Rejects anything that encode() cannot produce.
  static runtime::Result<NamedContext> decode(std::string_view bytes);

  friend bool operator==(const NamedContext&, const NamedContext&) = default;
};

// Creates and verifies context tokens.
class ContextSeal {
 public:
  static constexpr uint8_t kFormat = 1;

  struct Subject {          // the key that a context belongs to
    uint32_t location = 0;  // Dots mean nothing in another slot.
    std::string_view key;
  };

  explicit ContextSeal(uint64_t cluster_key);

  [[nodiscard]] std::string seal(const NamedContext& context, const Subject& of) const;
  // The empty token is the context of a client that has seen nothing.
  [[nodiscard]] runtime::Result<NamedContext> open(std::string_view token, const Subject& of) const;

 private:
  [[nodiscard]] std::string proof_of(std::string_view sealed, const Subject& of) const;

  runtime::Sha256 key_{};
};

}  // namespace quorate::object
