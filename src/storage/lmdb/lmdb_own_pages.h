// has_whole_own_pages() checks the pages that LmdbTree does not: LMDB's two headers, and its trees
// of free pages, of databases and of meta records. LMDB trusts them, so a flipped bit there could
// crash it, or make it create the database of the rows anew. Thread: any; it blocks the caller.
#pragma once

#include <string>

namespace quorate::storage {

// A file that is missing or empty counts as whole, and so does a page that is lost (lost_pages.h).
bool has_whole_own_pages(const std::string& path);

}  // namespace quorate::storage
