// ConfigurationPaxos chooses the successor of this node's configuration by single-decree Paxos
// (docs/internals/membership.md, "Configurations"). It is both the acceptor and the proposer.
//
// Invariants:
// - An acceptor votes only on the successor of the configuration that it uses, and that one is on
//   its disk.
// - A promise and an accepted value are synced before any proposer learns of them.
//
// Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/configuration.h"
#include "quorate/cluster/peer_links.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/random.h"

#include "membership/member_file.h"

namespace quorate::server {

// The nodes whose votes choose a configuration. Either all of `required` are enough, or `majority`
// of the acceptors that cannot have forgotten a promise.
struct Acceptors {
  std::vector<object::NodeId> all;
  std::vector<object::NodeId> required;
  size_t majority = SIZE_MAX;

  // `is_sound` says whether a node that votes counts towards the majority.
  bool has_quorum(const std::function<bool(const object::NodeId&)>& votes,
                  const std::function<bool(const object::NodeId&)>& is_sound) const;
};

class ConfigurationPaxos {
 public:
  struct Parts {  // all must outlive it
    runtime::Loop& loop;
    runtime::Random& random;
    cluster::PeerLinks& links;
    MemberFile& file;  // for the acceptor's state
    object::NodeId self;
    const cluster::Configuration& current;
    const uint64_t& cluster_key;
    // Called for a proposer that uses another configuration than this node.
    std::function<void(const object::NodeId&)> on_mismatch;
  };

  explicit ConfigurationPaxos(Parts parts) : parts_(std::move(parts)) {}

  // Makes one attempt. The result is the chosen configuration, which may be another proposer's. The
  // error is `uncertain` if a later attempt may still choose this one.
  runtime::Async<runtime::Result<cluster::Configuration>> propose(cluster::Configuration value,
                                                                  Acceptors acceptors);
  // Whether the last attempt has asked some acceptor to accept its value.
  bool has_offered_value() const { return request_ && request_->value; }
  // Returns false for a message of another type.
  bool receive(const object::NodeId& from, uint8_t type, std::string_view body);

  // After a restore, this acceptor counts in no majority until all acceptors have chosen a
  // configuration together. Whatever it has forgotten concerns earlier ones then.
  bool may_have_forgotten() const { return load().may_have_forgotten; }
  void set_may_have_forgotten(bool value, std::function<void(bool is_saved)> done);

 private:
  struct Ballot {
    uint64_t round = 0;
    uint64_t nonce = 0;  // It makes the ballot unique, also across restarts.
    friend auto operator<=>(const Ballot&, const Ballot&) = default;
  };
  // A request is a ballot, and in the second phase a value. An acceptor's state and its response
  // also have the ballot under which that value was accepted.
  struct Message {
    uint64_t parent = 0;  // the version of the configuration whose successor is chosen
    Ballot promised = {}, accepted = {};
    std::optional<cluster::Configuration> value = {};
    bool may_have_forgotten = false;

    void fields(this auto& self, auto& io) {
      std::string encoded = self.value ? wire::encode(*self.value) : "";
      io(self.parent, self.promised.round, wire::fixed(self.promised.nonce), self.accepted.round,
         wire::fixed(self.accepted.nonce), self.may_have_forgotten, encoded);
      if constexpr (wire::Reads<decltype(io)>) {
        if (!encoded.empty())
          io.require(cluster::Configuration::decode(encoded), self.value.emplace());
      }
    }
    friend bool operator==(const Message&, const Message&) = default;
  };

  Message load() const;
  void store(const Message& state, std::function<void(bool is_saved)> done);
  void vote(const object::NodeId& proposer, const Message& request);
  runtime::Async<bool> poll(Message request, Acceptors acceptors);
  void count(const object::NodeId& acceptor, Message response);
  void send(const object::NodeId& to, uint8_t type, const Message& message);

  Parts parts_;
  uint64_t highest_round_ = 0;
  std::optional<Message> request_;           // the last one of this proposer
  std::map<object::NodeId, Message> votes_;  // for that request
  std::function<void(bool is_granted)> on_response_;
};

}  // namespace quorate::server
