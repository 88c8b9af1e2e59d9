// PeerService lists every kind of request that one node sends to another through PeerCalls
// (peer_calls.h). Each entry says who sends the request and who handles it; the handler's header
// describes the message format. Requests use the data lane unless the entry says otherwise. Gossip
// has messages of its own (gossip.h).
//
// The number is one byte of every request, so it must never change, and a number that a release has
// used must never get another meaning. A new service takes a number above the highest ordinary one.
// A node responds to a number that it does not serve with CallFailure::unknown_service, so a value
// read from the wire need not be one of the enumerators.
#pragma once

#include <cstdint>

namespace quorate::cluster {

enum class PeerService : uint8_t {
  // A node that is shutting down tells its peers to send no more requests. PeerCalls handles it.
  drain = 0,
  // A node sends its changes, or a read repair, to another replica. ChangeReceiver handles it.
  replicate = 1,
  // A replica compares slot clocks for anti-entropy. SlotSource handles it.
  pull_slot = 4,
  // Replicator tells a replica that has missed changes to catch up. CatchUp handles it.
  catch_up = 5,
  // A client's node sends a command about all keys, such as KEYS, to the leader of some slots.
  // serve_slot_requests() handles it.
  slot_command = 8,
  // A node that runs WAIT requests the number of replicas that have another node's changes.
  // CopyWaits handles it.
  count_copies = 12,
  // A blocked client's node registers with a key's leader, and the leader wakes it. PeerKeyWaits
  // handles both directions.
  key_wait = 14,
  // A client's node sends a command that runs on every node, such as SCRIPT LOAD.
  // serve_node_requests() handles it.
  node_command = 15,
  // A node with CLIENT TRACKING clients subscribes to invalidations, and its peers send them.
  // TrackingFeed handles both directions.
  tracking = 16,
  // A transaction coordinator sends a step of a loose transaction, or ends a branch.
  // TransactionParticipant handles it.
  transaction_step = 17,
  // A replica compares the digests of a slot with another replica. SlotComparison handles it.
  compare_slot = 19,
  // A node that finds a commit record on its disk asks whether the transaction coordinator has one.
  // RecoveredTransactions handles it.
  transaction_record = 20,
  // A node that serves a Redis replica fetches the changes of slots that it does not store.
  // ChangeFeeds handles it.
  change_feed = 21,
  // A replica requests, renews or releases a read lease at a leader. ReadLeaseGrantor handles it.
  read_lease = 30,
  // A leader notifies a holder of a read lease of a commit or a revocation.
  // ReadLeaseHolder handles it.
  read_lease_notice = 31,
  // A replica fetches pages of several slots at once (bulk lane). SlotSource handles it.
  pull_slot_batch = 34,
  // On the bulk lane, a replica fetches ranges of a large collection, and RangeSource handles it.
  // On the data lane, a node tells a replica to pull a key from it, and RangePuller handles it.
  ranges = 35,
  // A node reports to other replicas which keys were used, for eviction. UseReports handles it.
  use_report = 39,
  // A client's node reads keys with their versions for a multi-key read without locks.
  // serve_versioned_reads() handles it.
  versioned_read = 41,
  // A node that writes a dump starts and reads a point-in-time snapshot. SnapshotParticipant
  // handles it.
  snapshot = 48,
  // Like node_command, for administrative commands such as CLIENT PAUSE. serve_node_requests()
  // handles it.
  admin_command = 52,
  // A node requests the state of another node's stream to Redis replicas, or that the stream gets
  // all changes. serve_stream_requests() handles it.
  replication_stream = 53,
  // A node forwards the request of another region, or sends one of its own about the links (bulk
  // lane). RegionRouter handles it.
  region = 55,
  // A client's node forwards a batch of a connection's requests to the leader of their keys.
  // PeerRequests handles it.
  forward_batch = 56,
  // A node looks for the target of CLIENT TRACKING REDIRECT, or sends it an invalidation.
  // RedirectTargets handles it.
  redirected_invalidation = 57,
  // A candidate requests a vote, a leader has its term installed, or a node requests access to
  // uncommitted keys. Elections handles it.
  election = 58,
  // An elected leader sends the changes of a turn. ChangeReceiver handles it.
  replicate_turn = 59,
  // Like forward_batch, for an elected leader, which records a receipt. PeerRequests
  // handles it.
  forward_with_receipt = 60,
  // A node that reads a key compares it with another replica. QuorumReads handles it.
  quorum_read = 61,
  // Like transaction_step, for a transaction that commits with intents. TransactionParticipant
  // handles it.
  transaction_step_in_term = 62,
  // A node prepares, decides or applies such a transaction, or asks for its outcome.
  // IntentParticipant handles it.
  transaction_commit = 63,
  // A node proposes a change of users, functions, indexes or directives.
  // serve_shared_definitions() handles it.
  shared_definitions = 64,
  // A leader renews or releases the leases of its terms. TermLeases handles it.
  term_lease = 65,
  // Shard 0 sends Pub/Sub messages and keyspace events. Broadcast handles it.
  messages = 66,
  // A client's node parks a blocking command at the leader of its keys, which reports when it has
  // run. PopParking handles both directions.
  parked_pop = 67,
  // A node that changes the colocation rules has the others take a step. RuleChanges handles it.
  colocation = 68,
  // Like transaction_step_in_term, but it locks only the keys that are free, and reports the
  // others.
  // TransactionParticipant handles it.
  transaction_try_lock = 69,
  // A client's node forwards the batches of several connections. PeerRequests handles it.
  forward_batches = 70,
  // A node that publishes often asks which messages a member wants. InterestGrantor handles it.
  interest_lease = 71,
  // That member is about to want others, too. Broadcast handles it.
  interest_revocation = 72,
  // A full replica asks a leader to evict keys. EvictionRequests handles it.
  eviction_request = 73,
  // A transaction coordinator asks which keys a branch has changed. TransactionParticipant handles
  // it.
  transaction_keys = 74,

  // PeerCalls itself sends and handles the remaining ones, to route around a broken link.

  // A node sends a request to an intermediary, which is to pass it on to the target.
  relay = 253,
  // The intermediary passes that request to the target, in the name of the original sender.
  relayed = 254,
  // A node checks that a peer is reachable. It has no handler, so the response is unknown_service.
  probe = 255,
};

}  // namespace quorate::cluster
