#include "psync/replica/cluster_survey.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/remote/server_connection.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kSurveyIntervalUs = 1'000'000, kHurriedSurveyUs = 10'000;
constexpr uint64_t kSurveyTimeoutUs = 3'000'000;
constexpr size_t kProbeReadBytes = 4096, kProbeReplyBytesMax = size_t{4} << 20;
constexpr size_t kSurveyedNodesMax = 2048;

}  // namespace

// The connection to one node. It stays open between surveys.
class ClusterSurvey::Probe final : private ServerConnection::Owner {
 public:
  Probe(ClusterSurvey& survey, MasterAddress address)
      : survey_(survey), address_(std::move(address)) {}

  // Calls ClusterSurvey::responded() once, in a later turn.
  void ask() {
    const MasterLinkSettings& settings = survey_.settings_;
    const auto connector = survey_.parts_.connector(settings.tls);
    const std::string reason = connector ? "it does not respond" : connector.error().message;
    timeout_ = loop().start_timer(connector ? kSurveyTimeoutUs : 0, 0,
                                  [this, reason] { end(runtime::fail(reason)); });
    logs_in_ = !connection_.is_open() && settings.credentials.has_password();
    if (!connection_.is_open()) {
      if (!connector) return;
      connection_.open(loop(), **connector, address_.host, address_.port, kSurveyTimeoutUs);
    }
    if (logs_in_) append_auth(connection_.output(), settings.credentials);
    append_command(connection_.output(), {"CLUSTER", "NODES"});
    append_command(connection_.output(), {"INFO", "replication"});
    connection_.flush();
  }

 private:
  runtime::Loop& loop() { return survey_.parts_.env.loop(); }

  void on_lost(const runtime::Error& error) override {
    end(runtime::fail(connection_.has_connected() ? "the connection has ended" : error.message));
  }

  void on_input() override {
    if (connection_.input().size() > kProbeReplyBytesMax) {
      return end(runtime::fail("its reply is too long"));
    }
    const size_t expected = logs_in_ ? 3 : 2, count = connection_.count_replies(expected);
    for (size_t i = 0; i < count; ++i) {
      if (!is_error(connection_.reply(i))) continue;
      // The error for AUTH may contain the password, so only its code is reported.
      std::string_view reason = reason_of(connection_.reply(i));
      return end(runtime::fail(quoted(logs_in_ && i == 0 ? runtime::next_word(reason) : reason)));
    }
    if (count < expected) return;
    const std::string_view nodes = ReplyReader(connection_.reply(count - 2)).bulk();
    const std::string_view info = ReplyReader(connection_.reply(count - 1)).bulk();
    end(parse_redis_node_report(nodes, info, address_, survey_.settings_.tls));
  }

  void end(runtime::Result<RedisNodeReport> report) {
    const auto timeout = std::move(timeout_);
    connection_.consume(connection_.input().size());
    if (!report) connection_.close();
    if (timeout != nullptr) survey_.responded(address_, std::move(report));
  }

  ClusterSurvey& survey_;
  const MasterAddress address_;
  std::unique_ptr<runtime::Timer> timeout_;  // runs while a report is due
  bool logs_in_ = false;                     // The first reply is that to AUTH.
  ServerConnection connection_{*this, {.read_bytes = kProbeReadBytes}};
};

ClusterSurvey::ClusterSurvey(const MasterLink::Parts& parts, const MasterLinkSettings& settings,
                             std::set<MasterAddress> seeds, Handler handler)
    : parts_(parts),
      settings_(settings),
      seeds_(std::move(seeds)),
      handler_(std::move(handler)),
      known_(seeds_) {
  schedule(0);
}

ClusterSurvey::~ClusterSurvey() = default;

void ClusterSurvey::hurry() {
  if (!std::exchange(hurried_, true) && timer_ != nullptr) schedule(kHurriedSurveyUs);
}

void ClusterSurvey::schedule(uint64_t delay_us) {
  timer_ = nullptr;
  parts_.env.loop().start_once(timer_, delay_us, [this] { begin(); });
}

void ClusterSurvey::begin() {
  std::erase_if(probes_, [this](const auto& probe) { return !asked_.contains(probe.first); });
  hurried_ = false;
  asked_.clear();
  result_ = {};
  for (const MasterAddress& address : handler_.begins()) ask(address);
  end_if_complete();
}

void ClusterSurvey::ask(const MasterAddress& address) {
  if (asked_.size() >= kSurveyedNodesMax || !asked_.insert(address).second) return;
  std::unique_ptr<Probe>& probe = probes_[address];
  if (probe == nullptr) probe = std::make_unique<Probe>(*this, address);
  ++pending_;
  probe->ask();
}

void ClusterSurvey::responded(const MasterAddress& address,
                              runtime::Result<RedisNodeReport> report) {
  --pending_;
  if (!report) {
    result_.failure = address.text() + ": " + report.error().message;
    return end_if_complete();
  }
  for (const RedisNodeReport::Peer& peer : report->peers) {
    if (peer.is_master) ask(peer.address);
  }
  // A seed may be another name for a node that is also asked at its announced address.
  const auto same = std::ranges::find(result_.reports, report->address, &RedisNodeReport::address);
  if (same == result_.reports.end()) result_.reports.push_back(*std::move(report));
  end_if_complete();
}

void ClusterSurvey::end_if_complete() {
  if (pending_ != 0) return;
  if (!result_.reports.empty()) known_ = seeds_;
  for (const RedisNodeReport& report : result_.reports) {
    known_.insert(report.address);
    for (const RedisNodeReport::Peer& peer : report.peers) known_.insert(peer.address);
  }
  if (!slots_without_master(result_.reports).empty()) {
    for (const MasterAddress& address : known_) ask(address);
    if (pending_ != 0) return;
  }
  schedule(hurried_ ? kHurriedSurveyUs : kSurveyIntervalUs);
  handler_.ended(result_);
}

object::SlotSet slots_without_master(const std::vector<RedisNodeReport>& reports) {
  object::SlotSet slots = object::SlotSet::all();
  for (const RedisNodeReport& report : reports) {
    if (report.is_master) slots.remove(report.slots);
  }
  return slots;
}

}  // namespace quorate::redis
