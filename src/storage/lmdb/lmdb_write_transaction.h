// begin_change() starts the only write transaction of an LMDB environment. The transaction verifies
// each leaf before it changes it, and counts the pages that it dirties. Thread: one at a time.
#pragma once

#include <memory>

#include "quorate/runtime/error.h"
#include "quorate/storage/lmdb/row_store.h"

#include "storage/lmdb/lmdb_environment.h"

namespace quorate::storage {

// Fails if another write transaction is open.
runtime::Result<std::unique_ptr<RowStore::WriteTransaction>> begin_change(EnvironmentRef use);

}  // namespace quorate::storage
