// This is the encoding of a request that is sent to another node, or kept to run later.
//
//   request = db varint, flags u8, quorums, origin, user, slots, argc varint, sized arguments
//   quorums = nothing, or R u8, W u8 if a flag says so; 0 means the cluster's value
//   origin  = nothing, or Request::origin as a varint if a flag says so
//   user    = nothing, or Request::restricted_as as a varint if a flag says so
//   slots   = nothing, or a count and the slot of each key if a flag says that one is colocated
//
// Decoding validates all input. Thread: any.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/request.h"
#include "quorate/object/codec.h"

namespace quorate::redis {

class ShardEnv;

size_t request_bytes_max(const Request& request);
// Writes everything that precedes the arguments.
void encode_request_head(const Request& request, object::PlaceWriter& out);
void encode_request(const Request& request, object::PlaceWriter& out);
void encode_request(const Request& request, std::string& out);
// Decodes a request, without computing its keys. `args` receives its arguments, which point into
// the input. Returns nothing if it is malformed, or names a command or database that this node
// lacks.
std::optional<Request> decode_request(object::ByteReader& in, ShardEnv& env,
                                      std::vector<std::string_view>& args);

// Returns the key that routes a script without declared keys. It views `args`.
object::Key key_of_keyless_script(const ShardEnv& env, Args args, uint16_t db);

using DecodedKeys = boost::container::small_vector<object::Key, 1>;
// Like decode_request(), but also computes the keys into `keys`. It also returns nothing if the
// command uses no data, or has no key and is not a script.
std::optional<Request> decode_keyed_request(object::ByteReader& in, ShardEnv& env,
                                            std::vector<std::string_view>& args, DecodedKeys& keys);

}  // namespace quorate::redis
