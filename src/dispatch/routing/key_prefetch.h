// prefetch_keys() prefetches the keys of all requests of a BatchRun, so that their cache misses
// overlap. Thread: the shard's.
#pragma once

#include "quorate/dispatch/routing/batch_run.h"
#include "quorate/storage/store/element_prefetch.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

inline void prefetch_keys(storage::ShardStore& store, const BatchRun& run) {
  using For = storage::ShardStore::For;
  for (size_t i = 0; i < run.size(); ++i) {
    const bool changes = access_of(run.request(i)) == coordinator::Access::change;
    store.prefetch_slot(run.request(i).keys[0], changes ? For::change : For::look_up);
  }
  store.prefetch_entries([&run](auto&& visit) {
    for (size_t i = 0; i < run.size(); ++i) visit(run.request(i).keys[0]);
  });
  storage::ElementPrefetch elements;
  for (size_t i = 0; i < run.size(); ++i) {
    const Request& of = run.request(i);
    if (of.spec->has(command_flag::kNamesElement)) elements.add(store.find(of.keys[0]), of.args[2]);
  }
  elements.run();
}

}  // namespace quorate::redis
