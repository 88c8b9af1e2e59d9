#include "quorate/storage/store/memory/cold_reader.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "quorate/runtime/assert.h"
#include "quorate/runtime/process.h"

namespace quorate::storage {

using runtime::Executor;
using runtime::Result;
using runtime::Task;

namespace {

using Transaction = RowStore::ReadTransaction;

ColdResult result_of(const RowStore::Row& row) {
  const auto kind = row.damaged ? ColdResult::Kind::damaged : ColdResult::Kind::found;
  return {row.key, kind, std::string(row.value), {}};
}

ColdResult failed_result(const RowKey& key, const runtime::Error& error) {
  return {key, ColdResult::Kind::failed, {}, error};
}

ColdResult read_row(const Result<Transaction*>& transaction, const RowKey& key) {
  if (!transaction) return failed_result(key, transaction.error());
  const auto row = (*transaction)->get(key);
  if (!row) return failed_result(key, row.error());
  if (!row->has_value()) return {key, ColdResult::Kind::absent, {}, {}};
  return result_of(**row);
}

// One running read(). Its parts fill disjoint ranges of `results`, and the last part to finish
// delivers them.
struct Batch {
  Batch(std::vector<RowKey> wanted, Executor& executor, ColdReader::Done callback,
        ColdReader::Prepare with)
      : keys(std::move(wanted)),
        results(keys.size()),
        reply_to(executor),
        done(std::move(callback)),
        prepare(std::move(with)) {}

  void deliver() {
    reply_to.post([results = std::move(results), done = std::move(done)]() mutable {
      done(std::move(results));
    });
  }

  std::vector<RowKey> keys;
  std::vector<ColdResult> results;
  std::atomic<size_t> parts_left = 0;
  Executor& reply_to;
  ColdReader::Done done;
  const ColdReader::Prepare prepare;
};

struct ScanRange {
  std::vector<RowKey> from;
  size_t rows_max = 0;
  size_t bytes_max = 0;
};

struct ScanResult {
  std::vector<ColdResult> rows;
  bool more = false;
};

ScanResult scan_rows(const Result<Transaction*>& transaction, const ScanRange& range) {
  ScanResult found;
  size_t bytes = 0;
  for (const RowKey& from : range.from) {
    const auto visit = [&](const RowStore::Row& row) {
      if (row.key.slot != from.slot || row.key.db != from.db) return false;
      found.more = found.rows.size() >= range.rows_max || bytes >= range.bytes_max;
      if (found.more) return false;
      bytes += row.value.size();
      found.rows.push_back(result_of(row));
      return true;
    };
    const runtime::Status status =
        transaction ? (*transaction)->scan(from, visit) : std::unexpected(transaction.error());
    if (!status) {
      const RowKey reached = found.rows.empty() ? from : found.rows.back().key;
      found.rows.push_back(failed_result(reached, status.error()));
    }
    if (!status || found.more) break;
  }
  return found;
}

}  // namespace

struct ColdReader::Pool {
  struct Worker {
    Executor* executor = nullptr;
    std::atomic<size_t> queued = 0;            // parts posted and not yet done
    std::unique_ptr<Transaction> transaction;  // used only on that executor
  };
  // A part reads its rows and returns a task that delivers them. An idle worker closes its
  // transaction before it runs that task.
  using Part = std::move_only_function<Task(const Result<Transaction*>&)>;

  Pool(RowStore& rows, const std::vector<Executor*>& executors, Pause hold)
      : store(rows), workers(executors.size()), pause(std::move(hold)) {
    for (size_t i = 0; i < executors.size(); ++i) workers[i].executor = executors[i];
  }

  static void post(const std::shared_ptr<Pool>& pool, Part part) {
    auto& worker = *std::min_element(
        pool->workers.begin(), pool->workers.end(),
        [](const Worker& left, const Worker& right) { return left.queued < right.queued; });
    ++worker.queued;
    worker.executor->post(
        [pool, &worker, part = std::move(part)]() mutable { pool->run(worker, std::move(part)); });
  }

  void run(Worker& worker, Part part) {
    if (const uint64_t delay = delay_us; delay != 0 && pause) pause(delay);
    Task reply = part(newest_state(worker));
    if (--worker.queued == 0) worker.transaction.reset();
    if (reply) reply();
  }

  Result<Transaction*> newest_state(Worker& worker) const {
    if (worker.transaction) {
      if (worker.transaction->refresh()) return worker.transaction.get();
      worker.transaction.reset();
    }
    auto begun = store.begin_read();
    if (!begun) return std::unexpected(begun.error());
    worker.transaction = std::move(*begun);
    return worker.transaction.get();
  }

  RowStore& store;
  std::vector<Worker> workers;
  Pause pause;
  std::atomic<uint64_t> delay_us = 0;
};

ColdReader::ColdReader(RowStore& store, const std::vector<Executor*>& pool, Pause pause)
    : pool_(std::make_shared<Pool>(store, pool, std::move(pause))) {
  QUORATE_ASSERT(!pool.empty());
}

ColdReader::~ColdReader() = default;

void ColdReader::read(std::vector<RowKey> keys, Executor& reply_to, Done done, Prepare prepare) {
  std::sort(keys.begin(), keys.end());
  const size_t wanted = keys.size();
  const size_t parts =
      std::clamp<size_t>((wanted + kPartKeys - 1) / kPartKeys, 1, pool_->workers.size());
  const auto batch =
      std::make_shared<Batch>(std::move(keys), reply_to, std::move(done), std::move(prepare));
  batch->parts_left = parts;
  for (size_t part = 0; part < parts; ++part) {
    const size_t begin = wanted * part / parts;
    const size_t end = wanted * (part + 1) / parts;
    Pool::post(pool_, [batch, begin, end](const Result<Transaction*>& transaction) -> Task {
      runtime::PeriodicYield gives_way;
      for (size_t i = begin; i < end; ++i) {
        gives_way.piece_done();
        batch->results[i] = read_row(transaction, batch->keys[i]);
        const bool found = batch->results[i].kind == ColdResult::Kind::found;
        if (found && batch->prepare) batch->prepare(batch->results[i], **transaction);
      }
      if (--batch->parts_left > 0) return {};
      return [batch] { batch->deliver(); };
    });
  }
}

ColdResult ColdReader::read_blocking(const RowKey& key, const Prepare& prepare) const {
  const auto begun = pool_->store.begin_read();
  if (!begun) return failed_result(key, begun.error());
  ColdResult result = read_row(begun->get(), key);
  if (prepare && result.kind == ColdResult::Kind::found) prepare(result, **begun);
  return result;
}

void ColdReader::scan(RowKey from, size_t rows_max, size_t bytes_max, Executor& reply_to,
                      ScanDone done, Prepare prepare) {
  scan_all({from}, rows_max, bytes_max, reply_to, std::move(done), std::move(prepare));
}

void ColdReader::scan_all(std::vector<RowKey> from, size_t rows_max, size_t bytes_max,
                          Executor& reply_to, ScanDone done, Prepare prepare) {
  Pool::post(
      pool_,
      [range = ScanRange{std::move(from), rows_max, bytes_max}, &reply_to, done = std::move(done),
       prepare = std::move(prepare)](const Result<Transaction*>& transaction) mutable -> Task {
        ScanResult scanned = scan_rows(transaction, range);
        for (ColdResult& row : scanned.rows) {
          if (prepare && row.kind == ColdResult::Kind::found) prepare(row, **transaction);
        }
        return [&reply_to, found = std::move(scanned), done = std::move(done)]() mutable {
          reply_to.post([found = std::move(found), done = std::move(done)]() mutable {
            done(std::move(found.rows), found.more);
          });
        };
      });
}

void ColdReader::set_delay_us(uint64_t delay_us) { pool_->delay_us = delay_us; }

}  // namespace quorate::storage
