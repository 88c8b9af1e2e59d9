// GatheredReply merges the replies of several nodes to one command, as CommandSpec::gather
// specifies. It is the gather half of a scatter-gather (gathered_request.h).
//
// Each node's reply is a part, and covers some slots. Parts come from other nodes, so they are
// validated: a part that does not have exactly the form of the command's reply is rejected, and no
// byte of it reaches the client. Error replies are not parts. Thread: one at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/resp/reply_writer.h"
#include "quorate/protocol/table/command.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/random.h"

namespace quorate::redis {

class GatheredReply {
 public:
  // `how` is the merge rule. REQUIRES: it is not `none` or `pages`, and `random` outlives this.
  GatheredReply(Gather how, runtime::Random& random) : how_(how), random_(random) {
    QUORATE_ASSERT(how != Gather::none && how != Gather::pages);
  }

  // Merges one node's reply into the result. Returns false, and adds nothing, if it is malformed.
  [[nodiscard]] bool add(std::string_view part);
  void write(ReplyWriter& reply) const;
  const std::vector<uint64_t>& sums() const { return sums_; }
  // Returns the bulk strings from the array replies of all nodes.
  std::vector<std::string> elements() const;

 private:
  bool add_sum(std::string_view part);
  bool add_sums(std::string_view part);
  bool add_elements(std::string_view part);
  bool add_pick(std::string_view part);

  const Gather how_;
  runtime::Random& random_;
  uint64_t sum_ = 0;    // for Gather::pick, the sum of the weights
  uint64_t count_ = 0;  // the number of elements
  std::vector<uint64_t> sums_;
  std::vector<std::string> elements_;
  std::optional<std::string> picked_;
};

struct ScanPage {
  uint64_t cursor = 0;
  uint64_t count = 0;
  std::string_view keys;  // encoded

  // Returns nothing if `reply` is not a valid reply to SCAN. The result views `reply`.
  static std::optional<ScanPage> parse(std::string_view reply);
};

}  // namespace quorate::redis
