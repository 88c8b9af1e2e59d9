#include "quorate/dispatch/routing/shared_definitions.h"

#include <algorithm>
#include <fmt/format.h>
#include <memory>
#include <ranges>
#include <utility>

#include "quorate/dispatch/routing/client_events.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/ask_control.h"
#include "quorate/object/codec.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/events.h"

namespace quorate::redis {
namespace {

using cluster::MemberList;
using cluster::Setting;
using cluster::TextKind;
using Records = std::vector<Setting>;

// An acceptor's promise is stored as this cluster setting. The setting's version is the ballot, and
// its value is the version of the cluster configuration that the proposer used.
constexpr const char* kBallotSetting = "definitions-ballot";
// A version consists of the ballot, which is a round number and the proposer's index among the
// members, and a count of the changes under that ballot.
constexpr uint64_t kVersionsPerBallot = 1 << 12, kVersionsPerRound = kVersionsPerBallot << 12;
// The timeout is long because acceptors sync a file before they respond.
constexpr uint64_t kAcceptorTimeoutUs = 5'000'000;
constexpr uint64_t kProposalTimeoutUs = 30'000'000;
constexpr uint64_t kProposalBackoffUsMin = 10'000, kProposalBackoffUsMax = 500'000;
// The backoff also scales with the duration of the failed attempt, for slow disks or links.
constexpr uint64_t kBackoffAttemptsMin = 4, kBackoffAttemptsMax = 16;

enum class ProposalPhase : uint8_t { prepare, accept, read };

bool is_acceptor(const cluster::ClusterView::Node& member) {
  return member.status >= cluster::MemberStatus::normal && !member.is_given_up;
}

ptrdiff_t responding_acceptors(const cluster::ClusterView& view) {
  return std::ranges::count_if(
      view.members(), [](const auto& member) { return is_acceptor(member) && member.responds(); });
}

ptrdiff_t majority_of_acceptors(const cluster::ClusterView& view) {
  return std::ranges::count_if(view.members(), is_acceptor) / 2 + 1;
}

// Returns how many acceptors must agree: a majority, or 0 if the cluster's writes need no majority.
ptrdiff_t needed_acceptors(const cluster::ClusterView& view) {
  return view.may_discard_writes() ? majority_of_acceptors(view) : 0;
}

bool are_of(TextKind kind, const Records& records) {
  return std::ranges::all_of(records, [kind](const Setting& record) {
    return is_text_of(kind, record) || record.name == kBallotSetting;
  });
}

struct ProposalRequest {
  static constexpr auto kService = cluster::PeerService::shared_definitions;
  struct Response {
    bool is_granted = false;
    Records records = {};  // the acceptor's definitions, or after a refusal its promise
    void fields(this auto& self, auto& io) { io(self.is_granted, wire::rest(self.records)); }
  };

  ProposalPhase phase = ProposalPhase::prepare;
  TextKind kind = {};
  uint64_t digest = 0;   // of the proposer's definitions; an acceptor with equal ones sends none
  Records records = {};  // the ballot, and then the changes to accept

  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.phase, ProposalPhase::accept), wire::up_to(self.kind, TextKind::colocation),
       wire::fixed(self.digest), wire::rest(self.records));
    io.require(!self.records.empty() && self.records.front().name == kBallotSetting &&
               are_of(self.kind, self.records));
  }
};

struct DefinitionsRead {
  static constexpr auto kService = cluster::PeerService::shared_definitions;
  using Response = wire::List<Setting>;  // all definitions, or none if their digest is equal

  uint64_t digest = 0;

  void fields(this auto& self, auto& io) {
    io(wire::tag(ProposalPhase::read), wire::fixed(self.digest));
  }
};

uint64_t digest_of_texts(const MemberList& members, TextKind kind) {
  MemberList texts;
  copy_texts(members, texts, kind);
  return texts.digest();
}

bool has_promised_beyond(const MemberList& members, const Setting& ballot) {
  const Setting* const promise = members.setting(kBallotSetting);
  return promise != nullptr && promise->version > ballot.version;
}

// Whether the ballot's proposer used an outdated cluster configuration. It is then refused, because
// its majority need not overlap with a current majority.
bool is_of_earlier_configuration(const MemberList& members, const Setting& ballot) {
  const Setting* const newest = members.setting(cluster::kConfigurationSetting);
  return newest != nullptr && object::ByteReader(ballot.value).varint() < newest->version;
}

// One run of CASPaxos. The methods that take a MemberList run on the control thread, while this
// object's shard waits for their result.
class Proposal : public std::enable_shared_from_this<Proposal> {
 public:
  Proposal(ShardEnv& env, TextKind kind, TextChange change, TextsChanged changed)
      : env_(env), kind_(kind), change_(std::move(change)), changed_(std::move(changed)) {}

  void begin() {
    const cluster::ClusterView& view = env_.cluster().view();
    if (responding_acceptors(view) < needed())
      return fail_without_majority(responding_acceptors(view));
    attempt_began_us_ = env_.loop().clock().monotonic_us();
    self_ = view.self_id();
    configuration_ = view.configuration().version();
    place_ = view.self() % (kVersionsPerRound / kVersionsPerBallot);
    step(ProposalPhase::prepare, &Proposal::choose_ballot);
  }

 private:
  // Colocation rules always need a majority, because nodes that disagree on them would lose keys.
  ptrdiff_t needed() const {
    const cluster::ClusterView& view = env_.cluster().view();
    return kind_ == TextKind::colocation ? majority_of_acceptors(view) : needed_acceptors(view);
  }

  // Runs one phase: stores its records on this node first, and then sends them to the acceptors.
  void step(ProposalPhase phase, Records (Proposal::*prepare)(const MemberList&)) {
    auto change = [self = shared_from_this(), prepare](MemberList members) {
      Records records = std::exchange(self->learned_, {});
      for (const Setting& record : records) members.merge(record);
      std::ranges::move(((*self).*prepare)(members), std::back_inserter(records));
      return records;
    };
    change_settings(env_, change, [self = shared_from_this(), phase](runtime::Status stored) {
      if (stored) return self->ask_acceptors(phase);
      self->changed_(std::unexpected(std::move(stored.error())));
    });
  }

  // Chooses the ballot to prepare. This node reuses its last one if that is still the highest and
  // has version numbers left, so that its own clients' changes do not preempt each other.
  Records choose_ballot(const MemberList& members) {
    const Setting* const promise = members.setting(kBallotSetting);
    uint64_t highest = promise == nullptr ? 0 : promise->version;
    for (const auto& [name, record] : text_records(members, kind_)) {
      highest = std::max(highest, record.version);
    }
    const bool is_own = promise != nullptr && promise->writer == self_ &&
                        highest < promise->version + kVersionsPerBallot / 2;
    const uint64_t next = (highest / kVersionsPerRound + 1) * kVersionsPerRound;
    ballot_ = {kBallotSetting, is_own ? promise->version : next + place_ * kVersionsPerBallot,
               self_, ""};
    if (configuration_ != 0) object::ByteWriter(ballot_.value).varint(configuration_);
    digest_ = digest_of_texts(members, kind_);
    return {ballot_};
  }

  // Returns the records for the accept phase, or none if this node has promised a higher ballot. If
  // an earlier attempt's records are still the newest, they are reused, so `change_` applies once.
  Records compute_change(const MemberList& members) {
    is_displaced_ = has_promised_beyond(members, ballot_);
    if (is_displaced_) return {};
    const auto is_newest = [&](const Setting& own) { return *members.setting(own.name) == own; };
    if (written_.empty() || !std::ranges::all_of(written_, is_newest)) {
      changes_ = change_(shared_texts_of(members, kind_));
    }
    if (!changes_) return {};
    written_ = text_settings(members, kind_, *changes_);
    for (Setting& record : written_) {
      const Setting* const known = members.setting(record.name);
      record.version = std::max(ballot_.version, known == nullptr ? 0 : known->version + 1);
      record.writer = self_;
    }
    return written_;
  }

  void ask_acceptors(ProposalPhase phase) {
    const bool is_accept = phase == ProposalPhase::accept;
    if (is_accept && is_displaced_) return retry();
    if (is_accept && (!changes_ || written_.empty())) return changed_(changes_);
    ProposalRequest request{phase, kind_, digest_, {ballot_}};
    if (is_accept) request.records.append_range(written_);
    call_other_nodes(env_, ProposalRequest::kService, wire::encode(request), kAcceptorTimeoutUs)
        .then(std::bind_front(&Proposal::count_responses, shared_from_this(), phase));
  }

  void count_responses(ProposalPhase phase, const NodeResponses& responses) {
    const cluster::ClusterView& view = env_.cluster().view();
    const auto votes_of = [&](const object::NodeId& node) {
      const cluster::ClusterView::Place place = view.find(node);
      return place != cluster::ClusterView::kNobody && is_acceptor(view.member(place)) ? 1 : 0;
    };
    ptrdiff_t granted = votes_of(self_);
    bool is_refused = false;
    for (const auto& [node, body] : responses) {
      const auto vote = wire::decode<ProposalRequest::Response>(body.value_or(""));
      if (!vote || !are_of(kind_, vote->records)) continue;
      learned_.append_range(vote->records);
      if (vote->is_granted) granted += votes_of(node);
      is_refused = is_refused || !vote->is_granted;
    }
    // Retry after any refusal, even with a majority, because all reachable nodes must get the
    // change.
    if (is_refused) return retry();
    if (granted < needed()) return fail_without_majority(granted);
    if (phase == ProposalPhase::accept) return changed_(changes_);
    step(ProposalPhase::accept, &Proposal::compute_change);
  }

  // Starts another attempt after a random backoff, or fails if the deadline has passed. The backoff
  // is at least as long as the failed attempt, so that the rival proposer can finish.
  void retry() {
    const uint64_t now_us = env_.loop().clock().monotonic_us();
    if (now_us >= deadline_us_) {
      return fail(ErrorCode::try_again, "other nodes keep changing the cluster's definitions");
    }
    const uint64_t attempt_us = now_us - attempt_began_us_;
    backoff_us_ = std::clamp(2 * backoff_us_,
                             std::max(kProposalBackoffUsMin, kBackoffAttemptsMin * attempt_us),
                             std::max(kProposalBackoffUsMax, kBackoffAttemptsMax * attempt_us));
    const uint64_t delay_us = attempt_us + env_.random().below(backoff_us_);
    env_.run_after(std::min(delay_us, deadline_us_ - now_us),
                   [self = shared_from_this()] { self->begin(); });
  }

  void fail_without_majority(ptrdiff_t members) {
    fail(ErrorCode::no_quorum,
         fmt::format("{} members can be reached, {} are needed to change what they share", members,
                     needed()));
  }

  void fail(ErrorCode code, const std::string& reason) {
    if (written_.empty()) return changed_(runtime::fail(code, reason));
    changed_(runtime::fail(ErrorCode::uncertain, "the change may take effect: " + reason));
  }

  ShardEnv& env_;
  const TextKind kind_;
  const TextChange change_;
  TextsChanged changed_;
  const uint64_t deadline_us_ = env_.loop().clock().monotonic_us() + kProposalTimeoutUs;
  uint64_t attempt_began_us_ = 0;
  uint64_t backoff_us_ = 0;
  object::NodeId self_{};
  uint64_t place_ = 0, configuration_ = 0;
  Setting ballot_;
  uint64_t digest_ = 0;
  Records learned_;            // the acceptors' records, until this node has stored them
  bool is_displaced_ = false;  // This node has promised a higher ballot.
  runtime::Result<cluster::SharedTexts> changes_;
  Records written_;  // the change as stored here; from then on it may take effect
};

void serve_definitions(ShardEnv& env, DefinitionsRead read,
                       cluster::Responder<DefinitionsRead::Response> reply) {
  const MemberList& definitions = env.cluster().view().definitions();
  if (definitions.digest() == read.digest) return reply({});
  reply({{std::from_range, definitions.settings() | std::views::values}});
}

// The acceptor's side of both phases. It fails the call if this node cannot store its vote.
void serve_definitions(ShardEnv& env, ProposalRequest request,
                       cluster::Responder<ProposalRequest::Response> reply) {
  const auto response = std::make_shared<ProposalRequest::Response>();
  auto vote = [response, request = std::move(request)](const MemberList& members) {
    const auto& [phase, kind, digest, records] = request;
    response->is_granted = !has_promised_beyond(members, records.front()) &&
                           !is_of_earlier_configuration(members, records.front());
    if (!response->is_granted) {
      if (const Setting* const promise = members.setting(kBallotSetting))
        response->records = {*promise};
      return Records();
    }
    if (phase == ProposalPhase::prepare && digest != digest_of_texts(members, kind)) {
      response->records.append_range(text_records(members, kind) | std::views::values);
    }
    return records;
  };
  change_settings(env, std::move(vote), [reply, response](const runtime::Status& stored) {
    if (!stored) return reply.refuse();
    reply(*response);
  });
}

// Logs an event for each changed ACL user. It omits the rules, which contain password hashes.
void report_changed_users(const cluster::SharedTexts& changes, const std::string& sender) {
  for (const auto& [name, rules] : changes) {
    runtime::report_event({runtime::EventKind::configuration, runtime::Severity::notice,
                           fmt::format("The user {} was {} by {}", redis::quoted(name),
                                       rules.empty() ? "deleted" : "created or changed", sender)});
  }
}

}  // namespace

void commit_texts(ShardEnv& env, TextKind kind, TextChange change, TextsChanged changed) {
  if (!env.clustered()) return change_texts_here(env, kind, std::move(change), std::move(changed));
  std::make_shared<Proposal>(env, kind, std::move(change), std::move(changed))->begin();
}

void commit_texts(CommandContext& context, TextKind kind, TextChange change, std::string reply) {
  const bool is_of_users = kind == TextKind::user;
  auto changed = [reply = std::move(reply), sender = is_of_users ? sender_text(context.client) : "",
                  finish = context.defer()](const auto& changes) mutable {
    if (changes && !sender.empty()) report_changed_users(*changes, sender);
    finish([&](ReplyWriter& writer) {
      if (!changes) return writer.error(error_reply_of(changes.error()));
      writer.raw(reply);
    });
  };
  commit_texts(context.env, kind, std::move(change), std::move(changed));
}

std::string error_reply_of(const runtime::Error& failure) {
  return is_cluster_error(failure.code) ? error_text(failure) : "ERR " + failure.message;
}

bool has_definition_quorum(const cluster::ClusterView& view) {
  return responding_acceptors(view) >= needed_acceptors(view);
}

runtime::Async<bool> fetch_definitions(ShardEnv& env) {
  const auto view = env.shard_cluster()->view();
  const auto newest = std::make_shared<MemberList>(view->definitions());
  const DefinitionsRead request{newest->digest()};
  const runtime::Channel<bool> responses;
  for (const cluster::ClusterView::Node& member : view->members()) {
    if (!is_acceptor(member) || !member.responds()) continue;
    if (member.id == view->self_id()) {
      responses.sender()(true);
      continue;
    }
    env.shard_cluster()->calls().call(member.id, request,
                                      cluster::CallTimeout::while_healthy(kAcceptorTimeoutUs),
                                      [newest, count = responses.sender()](const auto& response) {
                                        if (!response) return count(false);
                                        for (const Setting& record : response->elements)
                                          newest->merge(record);
                                        count(true);
                                      });
  }
  ptrdiff_t missing = needed_acceptors(*view);
  for (ptrdiff_t open = responding_acceptors(*view); missing > 0 && open >= missing; --open) {
    const bool counts = co_await responses;
    if (counts) --missing;
  }
  const MemberList texts = all_texts_of(*newest);
  if (texts.digest() == view->definitions().digest()) co_return missing == 0;
  Records records(std::from_range, texts.settings() | std::views::values);
  runtime::Future<runtime::Status> storing(env.loop());
  change_settings(
      env, [records = std::move(records)](const auto&) { return records; }, storing.setter());
  const runtime::Status stored = co_await storing;
  co_return missing == 0 && stored.has_value();
}

void serve_shared_definitions(ShardEnv& env, cluster::PeerCalls& calls) {
  calls.serve<DefinitionsRead, ProposalRequest>(
      [&env](const object::NodeId&, auto request, auto reply) {
        serve_definitions(env, std::move(request), reply);
      });
}

}  // namespace quorate::redis
