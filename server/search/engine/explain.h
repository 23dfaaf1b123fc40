// The text of FT.EXPLAIN.
#pragma once

#include <string>

#include "server/search/engine/index.h"
#include "server/search/engine/query.h"

namespace tessera::search {

// The text counts against the query's budget, and is incomplete if that is exceeded.
std::string ExplainQuery(const Query& query, const Index& index);

}  // namespace tessera::search
