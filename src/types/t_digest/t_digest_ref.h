// TDigestRef is the typed reference through which commands read and change a t-digest.
//
//   name                        payload
//   (the root)                  varint: the compression
//   'c' writer u64              minimum, maximum, { mean, weight } …
//   'v' writer u64 number u32   up to 16 values that are not in the writer's centroids yet
//
// The numbers in these payloads are doubles. Each node that has made additions as a leader has its
// own parts, and a read merges all of them, so concurrent additions add up. A node rewrites its
// centroids only when it has collected about four values for each. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "types/composite_ref.h"
#include "types/t_digest/t_digest.h"

namespace quorate::redis {

class TDigestRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::t_digest;

  // REQUIRES: the key does not exist, or is a t-digest.
  TDigestRef(coordinator::KeySpace& space, const coordinator::KeyRef& key);

  bool exists() const { return compression_ != 0; }
  uint64_t compression() const { return compression_; }
  // Creates the digest or replaces it. REQUIRES: the centroids are sorted and within the capacity.
  void assign(const TDigest& digest);

  // ---- REQUIRES: the digest exists

  size_t stored_bytes() const { return parts_.elements().full_bytes(); }
  // Returns all parts as one digest with sorted centroids.
  TDigest combined();
  // REQUIRES: the values are finite.
  void add(std::span<const double> values);
  // Adds the other's observations, and takes its compression.
  void merge(TDigest other);

 private:
  // Adds the parts of a writer to the digest, or those of all if `writer` is empty. Returns how
  // many lists of centroids and single values it has found.
  size_t collect(const std::string& writer, TDigest& digest);
  void put_centroids(const std::string& writer, const TDigest& digest);

  CompositeRef parts_;
  uint64_t compression_ = 0;
};

}  // namespace quorate::redis
