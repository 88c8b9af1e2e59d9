// Links lets a TS.* command use the series that compaction rules link to its own.
//
// The command is a chain of steps, each of which uses one key (dispatch/routing/linked_keys.h).
// Exactly one step of the chain writes the reply. If all keys can be used on this shard, the chain
// runs at once. Otherwise a transaction sends each step to its key with DYN.STEP. Clients can send
// that too, so steps validate their arguments. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/command_context.h"

#include "types/time_series/series_options.h"
#include "types/time_series/series_ref.h"

namespace quorate::redis::series {

class Links;
using Words = std::vector<std::string>;
// The key of a step is `context.keys[0]`, and its words are `context.args`.
using StepHandler = void(CommandContext& context, Links& links);

struct Step {
  std::string_view verb;
  size_t words_min = 0;
  bool writes = false;
  StepHandler* handler = nullptr;
};

class Links {
 public:
  // Runs the command's whole chain, or replies with kLacksLinks.
  static void run_here(CommandContext& context, StepHandler& first);
  // The handler of DYN.STEP and DYN.STEP_RO.
  static void run_one(CommandContext& context);

  // A step must call this for all later keys of the chain before it changes anything. If the
  // result is false, it must return without a reply.
  bool require(std::span<const std::string> names);
  // Adds a step, whose words begin with its verb and its key.
  void then(Words step) { steps_.push_back(std::move(step)); }
  // Adds a step that ends by answering the running one, which then runs again.
  void ask(Words request, const CommandContext& context);
  // `asker` has the words of the step that has asked.
  void answer(Args asker, std::string text);
  // The answer with which the step runs again. It is empty in the first run.
  const std::optional<std::string_view>& answer() const { return answer_; }

 private:
  Links(CommandContext& command, bool is_in_transaction)
      : command_(command), is_in_transaction_(is_in_transaction) {}

  bool is_named(std::string_view name);
  bool can_use(std::string_view name);
  void run_step(Args words, ReplyWriter reply, const object::Key& key);

  CommandContext& command_;
  const bool is_in_transaction_;
  bool has_given_up_ = false;
  // is_named() fills this with the names of the command's keys, if the command has several.
  boost::unordered_flat_set<std::string_view> names_;
  std::vector<Words> steps_;
  std::optional<std::string_view> answer_;
};

// The handler of a command whose first step is `First`.
template <StepHandler& First>
void with_links(CommandContext& context) {
  Links::run_here(context, First);
}

ConstList<Step> sample_steps();
ConstList<Step> rule_steps();

// ---- for the steps

void reply_failure(CommandContext& context, const ParseError& error);
// Returns the series of the step's key, or nothing after writing an error.
std::optional<SeriesRef> existing_series(CommandContext& context);
// Returns nothing, and writes no error, unless the key is a time series.
std::optional<SeriesRef> series_at(coordinator::KeySpace& space, const coordinator::KeyRef& key);

}  // namespace quorate::redis::series
