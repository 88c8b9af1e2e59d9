// explain() describes a parsed Query for FT.EXPLAIN, with one clause per line, in the notation of
// RediSearch. Errors: it throws a Refusal if the text is too long. Thread: a pure function.
#pragma once

#include <string>
#include <vector>

#include "search/query/query.h"

namespace quorate::redis::search {

std::vector<std::string> explain(const Query& query, const Definition& definition);

}  // namespace quorate::redis::search
