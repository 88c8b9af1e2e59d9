#include "quorate/types/all_types.h"

#include "types/array/array_type.h"
#include "types/bloom/bloom_type.h"
#include "types/count_min/count_min_type.h"
#include "types/cuckoo/cuckoo_type.h"
#include "types/hash/hash_type.h"
#include "types/json/json_type.h"
#include "types/list/list_type.h"
#include "types/set/set_type.h"
#include "types/stream/stream_type.h"
#include "types/string/string_type.h"
#include "types/suggestions/suggestions_type.h"
#include "types/t_digest/t_digest_type.h"
#include "types/time_series/series_type.h"
#include "types/top_k/top_k_type.h"
#include "types/vector_set/vector_set_type.h"
#include "types/zset/sorted_set_type.h"

namespace quorate::redis {

TypeTable all_types() {
  static constexpr const TypeOps* kTypes[] = {
      &kStringType,  &kHashType,  &kSetType,       &kListType,        &kSortedSetType, &kStreamType,
      &kJsonType,    &kBloomType, &kCountMinType,  &kSuggestionsType, &kArrayType,     &kCuckooType,
      &kTDigestType, &kTopKType,  &kVectorSetType, &kTimeSeriesType,
  };
  return TypeTable(kTypes);
}

}  // namespace quorate::redis
