// StreamOrder decides in which order the streams of a Redis Cluster's masters are applied.
//
// Streams are independent, except while a slot migrates. MIGRATE then puts RESTORE-ASKING into the
// destination's stream and DEL into the owner's, and either may arrive first. So a command on a
// slot of another master waits until all of the owner's earlier commands on its keys are taken. The
// owner's offset, from a survey that began after the command had arrived, bounds those commands.
// The owner is blocked during MIGRATE, so that offset includes the DEL.
//
// A slot changes its owner here once the old owner's stream is applied up to an offset at which
// that master no longer had the slot. If a slot moves again before that, the order of its commands
// is unknown, and only a full resynchronisation helps. Thread: that of the streams.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "quorate/object/slot_set.h"

#include "psync/replica/master_stream.h"

namespace quorate::redis {

class StreamOrder {
 public:
  // What one survey has found out about one master.
  struct Mark {
    uint64_t complete_before = 0;         // MasterStream::complete_offset() when the survey began
    std::optional<uint64_t> offset = {};  // The master's own offset, if it has responded.
    object::SlotSet slots = {}, migrating = {};  // as in RedisNodeReport
  };
  using Marks = std::map<const MasterStream*, Mark>;
  enum class Verdict : uint8_t { take, wait, ambiguous };

  // `needs_survey` is called when a command waits for a survey that has not been made yet.
  explicit StreamOrder(std::function<void()> needs_survey)
      : needs_survey_(std::move(needs_survey)) {}

  // REQUIRES: the stream stays valid until it is removed, or until this object is not used again.
  void add(const MasterStream& stream, const object::SlotSet& slots);
  // REQUIRES: the stream owns no slot and has no waiting command.
  void remove(const MasterStream& stream);
  void add_survey(Marks marks);

  // Says whether the stream's next command may be taken now. REQUIRES: there is one.
  Verdict admit(const MasterStream& stream);
  // Moves slots to their new owners, as far as the streams are applied. Returns whether any moved.
  bool update_owners();

  const object::SlotSet& slots_of(const MasterStream& stream) const { return at(stream).slots; }
  const std::string& formatted_slots_of(const MasterStream& stream) const {
    return at(stream).formatted_slots;
  }
  // Whether another stream waits for bytes of this one, so that reading it must not pause.
  bool is_awaited(const MasterStream& stream) const {
    return stream.complete_offset() < at(stream).awaited_offset;
  }

 private:
  struct Master {
    object::SlotSet slots = {};
    std::string formatted_slots = {};
    bool waits = false;  // Its next command waits for another stream.
    uint64_t awaited_offset = 0;
  };

  const Master& at(const MasterStream& stream) const { return masters_.at(&stream); }
  Verdict admit_import(const MasterStream& stream, const MasterStream& owner);
  void move_slots(const object::SlotSet& slots, const MasterStream& to);
  bool apply_survey(const Marks& marks);

  const std::function<void()> needs_survey_;
  std::map<const MasterStream*, Master> masters_;
  std::array<const MasterStream*, object::kSlots> owners_{};  // null for a slot without a master
  // For slots that are migrating, the master other than the owner that has sent commands.
  boost::unordered_flat_map<uint16_t, const MasterStream*> importers_;
  object::SlotSet imported_by_owner_;  // These may have left their owner and come back.
  std::deque<Marks> surveys_;          // those that the streams have not passed, oldest first
};

}  // namespace quorate::redis
