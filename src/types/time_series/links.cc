#include "types/time_series/links.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/speculation.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"

namespace quorate::redis::series {
namespace {

// The step `resume key answer step…` runs another step again.
constexpr std::string_view kResume = "resume";
constexpr size_t kResumeWords = 3;

const Step* step_named(std::string_view verb) {
  for (const ConstList<Step> steps : {sample_steps(), rule_steps()}) {
    for (const Step& step : steps) {
      if (same_name(step.verb, verb)) return &step;
    }
  }
  return nullptr;
}

}  // namespace

bool Links::is_named(std::string_view name) {
  if (command_.keys.size() == 1) return command_.keys[0].name == name;
  if (names_.empty()) {
    for (const object::Key& key : command_.keys) names_.insert(key.name);
  }
  return names_.contains(name);
}

// In a cluster, a slot has one lock and one leader.
bool Links::can_use(std::string_view name) {
  ShardEnv& env = command_.env;
  if (is_named(name)) return true;
  const object::Key key = env.placement().key(name, command_.db);
  const coordinator::SlotLockTable& locks = env.scheduler().lock_table();
  const bool shares_slot = key.slot == command_.keys[0].slot;
  if (env.placement().is_changing() || locks.kept(key)) return false;
  if (env.clustered()) {
    using Certainty = coordinator::Admission::Certainty;
    return shares_slot && env.store().load_blocking(key) &&
           env.shard_cluster()->admission().is_current(key, Certainty::to_read_after_commit);
  }
  const bool is_free = env.store().shape().owns(key.slot) && !locks.closed(key);
  return (shares_slot || env.shards() == 1 || is_free) && env.store().load_blocking(key);
}

bool Links::require(std::span<const std::string> names) {
  const auto usable = [this](const std::string& name) { return can_use(name); };
  if (!is_in_transaction_ && !std::ranges::all_of(names, usable)) has_given_up_ = true;
  return !has_given_up_;
}

void Links::ask(Words request, const CommandContext& context) {
  request.insert(request.end(), context.args.begin(), context.args.end());
  then(std::move(request));
}

void Links::answer(Args asker, std::string text) {
  Words step{std::string(kResume), std::string(asker[1]), std::move(text)};
  step.insert(step.end(), asker.begin(), asker.end());
  then(std::move(step));
}

void Links::run_step(Args words, ReplyWriter reply, const object::Key& key) {
  answer_.reset();
  if (words[0] == kResume && words.size() > kResumeWords) {
    answer_ = words[kResumeWords - 1];
    words = words.subspan(kResumeWords);
  }
  const Step* const step = step_named(words[0]);
  if (step == nullptr || words.size() < step->words_min || words[1] != key.name ||
      (step->writes && !command_.spec.may_write())) {
    return reply.error(kSyntaxError);
  }
  CommandContext context = command_;
  context.args = words;
  context.keys = {&key, 1};
  context.reply = reply;
  context.remote_keys = nullptr;
  step->handler(context, *this);
}

void Links::run_here(CommandContext& context, StepHandler& first) {
  Links links(context, false);
  const size_t begin = context.reply.buffer().size();
  first(context, links);
  for (size_t i = 0; i < links.steps_.size() && links.require({&links.steps_[i][1], 1}); ++i) {
    const Words step = std::move(links.steps_[i]);
    const std::vector<std::string_view> words(step.begin(), step.end());
    links.run_step(words, context.reply, context.env.placement().key(words[1], context.db));
  }
  if (!links.has_given_up_) [[likely]]
    return;
  if (context.speculation != nullptr) context.speculation->abandon();
  context.reply.buffer().truncate(begin);
  context.reply.raw(kLacksLinks);
}

void Links::run_one(CommandContext& context) {
  Links links(context, true);
  OutputBuffer part;
  links.run_step(context.args.subspan(1), ReplyWriter(part, context.reply.resp3() ? 3 : 2),
                 context.keys[0]);
  context.reply.array(1 + links.steps_.size());
  context.reply.bulk(part.view());
  for (const Words& step : links.steps_) write_text_array(context.reply, step);
}

void reply_failure(CommandContext& context, const ParseError& error) {
  const CommandSpec* const spec = context.env.commands().find(context.args[0]);
  if (!error.is_wrong_arity || spec == nullptr) return context.reply.error(error.text);
  context.reply.error(wrong_arity_text(*spec));
}

std::optional<SeriesRef> series_at(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  if (!key.exists || key.type() != SeriesRef::kType) return std::nullopt;
  return std::optional<SeriesRef>(std::in_place, space, key);
}

std::optional<SeriesRef> existing_series(CommandContext& context) {
  const coordinator::KeyRef key = context.spec.may_write() ? context.open(0) : read_key(context, 0);
  if (!key.exists) {
    context.reply.error("ERR TSDB: the key does not exist");
  } else if (key.type() != SeriesRef::kType) {
    context.reply.error("ERR WRONGTYPE Operation against a key holding the wrong kind of value");
  }
  return series_at(context.space, key);
}

}  // namespace quorate::redis::series
