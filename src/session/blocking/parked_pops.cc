#include "session/blocking/parked_pops.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "quorate/coordinator/election/terms.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/single_key_pop.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"

#include "session/blocking/put_back.h"

namespace quorate::redis {

uint64_t ParkedPops::now_us() const { return env_.loop().clock().monotonic_us(); }

// ---- requests

void ParkedPops::serve(const Sender& from, PopRequest kind, uint64_t id, std::string_view fields,
                       Respond respond) {
  const auto known = pops_.find(id);
  const bool is_new = known == pops_.end();
  const PopRef pop = is_new ? decode(fields) : known->second;
  if (pop == nullptr) return respond({});
  pop->expires_us = now_us() + kKeptUs;
  if (is_new) {
    pop->id = id;
    pop->from = from;
    park(pop);
  }
  if (kind <= PopRequest::renew) return respond(status_of(*pop));
  pop->is_abandoned = kind == PopRequest::abandon;
  pop->collector = std::move(respond);
  advance(pop);
}

// Decodes the command of a `park` request. Returns null if the fields are malformed.
ParkedPops::PopRef ParkedPops::decode(std::string_view fields) {
  auto pop = std::make_shared<Pop>();
  object::ByteReader in(fields);
  pop->receipt = coordinator::ReceiptId::decode(in);
  pop->since_ms = in.varint();
  const auto is_here = [this](const object::Key& key) {
    return env_.store().shape().owns(key.slot);
  };
  std::vector<std::string_view> args;
  do {
    DecodedKeys keys;
    const auto part = decode_keyed_request(in, env_, args, keys);
    const bool is_valid = part && part->spec->has(command_flag::kBlocking) &&
                          part->spec->type != nullptr && std::ranges::all_of(keys, is_here);
    if (!is_valid) return nullptr;
    pop->parts.add(*part);
  } while (!in.finished());
  pop->parts.seal();
  return pop;
}

// Returns the response to `park` and `renew`. If another node's command has not run, this includes
// the number of the last committed journal batch (turn). After a failover that node then searches
// only later batches for the command's recorded reply.
std::string ParkedPops::status_of(const Pop& pop) const {
  const bool is_idle = pop.run == nullptr && pop.status != PopStatus::replied;
  const bool waits = pop.status == PopStatus::waiting;
  std::string response(1, static_cast<char>(is_idle || waits ? pop.status : PopStatus::unknown));
  if (is_idle && pop.from) {
    const auto& write_quorum = env_.shard_cluster()->replicator().write_quorum();
    object::ByteWriter(response).varint(write_quorum.first_pending_turn() - 1);
  }
  return response;
}

// ---- waiting

// Stores the command and registers a wait for each of its keys. Streams are also read at once,
// because KeyWaits reports elements that already exist only to pops, not to readers of streams.
void ParkedPops::park(const PopRef& pop) {
  pops_[pop->id] = pop;
  pop->is_due.assign(pop->parts.size(), SingleKeyPop::reads_streams(*pop->parts.request(0).spec));
  for (size_t part = 0; part < pop->parts.size(); ++part) wait_for(pop, part);
  advance(pop);
  env_.key_waits().serve();
}

void ParkedPops::wait_for(const PopRef& pop, size_t part) {
  const Request& request = pop->parts.request(part);
  env_.key_waits().remove(request.keys[0], pop->id);
  env_.key_waits().add(
      request.keys[0], awaited_type(*request.spec), pop->since_ms, pop->id,
      [this, pop, part] { return attempt(pop, part); }, awaited_elements(request));
}

void ParkedPops::stop_waiting(Pop& pop, PopStatus status) {
  if (std::exchange(pop.status, status) != PopStatus::waiting) return;
  for (const Request& part : pop.parts.requests()) env_.key_waits().remove(part.keys[0], pop.id);
  if (pop.collector) return;
  notify_(pop.from, status == PopStatus::released ? PopRequest::released : PopRequest::ran, pop.id);
}

bool ParkedPops::has_lost_sender(const Pop& pop) const {
  return pop.from &&
         (now_us() > pop.expires_us || !env_.shard_cluster()->seems_reachable(*pop.from));
}

bool ParkedPops::may_wait(const Pop& pop) const {
  if (is_closed_ || pop.collector || has_lost_sender(pop)) return false;
  if (!env_.clustered()) return true;
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  return cluster.view()->self_leads(pop.parts.request(0).keys[0].slot) &&
         (pop.receipt.sender == 0 ||
          cluster.terms().serves({pop.receipt.group, pop.receipt.round}));
}

// Takes the command's next step, unless it is running: tries the keys that have changed, pushes
// popped elements back if no client will get them, or sends the result to the requesting node.
void ParkedPops::advance(const PopRef& pop) {
  const auto is_idle = [&] { return pop->run == nullptr && pop->status == PopStatus::waiting; };
  if (is_idle() && !may_wait(*pop)) stop_waiting(*pop, PopStatus::released);
  for (size_t part = 0; part < pop->parts.size() && is_idle(); ++part) {
    if (pop->is_due[part]) attempt(pop, part);
  }
  if (pop->run != nullptr || is_idle()) return;
  const bool is_unwanted = pop->is_abandoned || (!pop->collector && has_lost_sender(*pop));
  if (pop->status == PopStatus::replied && is_unwanted && pop->may_put_back) {
    Request push = pop->parts.request(pop->part);
    if (!may_run_now(push)) return;
    pop->may_put_back = false;
    const std::vector<std::string_view> args = put_back_arguments(push, pop->reply);
    if (!args.empty()) {
      push.spec = env_.commands().find(args);
      push.args = args;
      push.may_exceed_memory = true;
      start(pop, push, &ParkedPops::on_put_back);
      return;
    }
  }
  if (pop->collector || now_us() > pop->expires_us) pops_.erase(pop->id);
  if (!pop->collector) return;
  std::exchange(pop->collector, nullptr)(static_cast<char>(pop->status) + pop->reply);
}

void ParkedPops::abandon_reply(uint64_t id) {
  const auto known = pops_.find(id);
  if (known == pops_.end()) return;
  const PopRef pop = known->second;
  if (!pop->from || pop->collector || pop->status != PopStatus::replied) return;
  pop->is_abandoned = true;
  advance(pop);
}

void ParkedPops::review() {
  const auto all = pops_ | std::views::values | std::ranges::to<std::vector>();
  for (const PopRef& pop : all) advance(pop);
}

void ParkedPops::close() {
  is_closed_ = true;
  review();
}

// ---- running

bool ParkedPops::may_run_now(const Request& request) const {
  const bool writes = request.spec->may_write();
  return !pause_.applies_to(writes) && !(writes && env_.role().is_read_only()) &&
         (env_.clustered() || request.keys.size() == 1 || env_.scheduler().ready(request.keys));
}

// Starts `request`, which is the pop or the push that undoes it. Both store their replies in the
// same replicated record (`pop->receipt`), the pop's reply first.
std::shared_ptr<BatchRun> ParkedPops::start(const PopRef& pop, const Request& request,
                                            RunEnded ended) {
  auto run = std::make_shared<BatchRun>(env_);
  pop->run = run.get();
  run->set_receipt(BatchRun::kSoleBatch, pop->receipt, pop->reply.empty() ? 0 : 1);
  run->add(request);
  run->on_ended(BatchRun::kSoleBatch, [this, pop, ended, run = run.get()] {
    if (pop->run != run) return;
    pop->run = nullptr;
    (this->*ended)(pop, *run);
    advance(pop);
    env_.key_waits().serve();
  });
  run->start();
  return run;
}

KeyWaits::WakeResult ParkedPops::attempt(const PopRef& pop, size_t part) {
  using enum KeyWaits::WakeResult;
  pop->is_due[part] = pop->run != nullptr;
  if (pop->run != nullptr) return nothing;
  const Request& request = pop->parts.request(part);
  if (!may_run_now(request)) {
    stop_waiting(*pop, PopStatus::released);
    return later;
  }
  pop->part = part;
  const std::shared_ptr<BatchRun> run = start(pop, request, &ParkedPops::on_attempt_ended);
  if (run->replies(BatchRun::kSoleBatch) == 0) {
    return SingleKeyPop::reads_streams(*request.spec) ? nothing : later;
  }
  if (is_null_reply(run->reply(0))) {
    env_.statistics().uncount_call(*request.spec);
    pop->run = nullptr;
    return nothing;
  }
  stop_waiting(*pop, PopStatus::replied);  // The notice travels while the turn commits.
  return elements;
}

void ParkedPops::on_attempt_ended(const PopRef& pop, const BatchRun& run) {
  const std::string_view reply = run.reply(0);
  if (is_null_reply(reply)) return wait_for(pop, pop->part);
  const Request& request = pop->parts.request(pop->part);
  if (is_error(reply)) env_.key_waits().wake(request.keys[0]);
  if (run.is_uncertain(BatchRun::kSoleBatch)) return stop_waiting(*pop, PopStatus::unknown);
  // After an error the command stops waiting here, and the client's node repeats it as an ordinary
  // request. The exception is WRONGTYPE for a move such as BLMOVE. That error is final, because the
  // next waiter could take the element before the command is repeated.
  const bool is_final = request.keys.size() > 1 && code_in_reply(reply) == ErrorCode::wrong_type;
  if (is_error(reply) && !is_final) return stop_waiting(*pop, PopStatus::released);
  pop->reply = reply;
  stop_waiting(*pop, PopStatus::replied);
}

// Handles the result of the push that was to undo a pop. If the push was refused, the pop remains
// valid. That happens when the client's node has already asked for the pop's recorded reply, from
// which the client then gets the elements.
void ParkedPops::on_put_back(const PopRef& pop, const BatchRun& run) {
  if (run.is_uncertain(BatchRun::kSoleBatch)) {
    stop_waiting(*pop, PopStatus::unknown);
  } else if (!is_error(run.reply(0))) {
    stop_waiting(*pop, PopStatus::released);
  }
}

}  // namespace quorate::redis
