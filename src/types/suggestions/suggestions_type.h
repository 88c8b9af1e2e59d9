// The type of the dictionaries of FT.SUGADD. Its commands belong to the module `search`.
#pragma once

#include "quorate/protocol/table/type_ops.h"

namespace quorate::redis {

extern const TypeOps kSuggestionsType;

}  // namespace quorate::redis
