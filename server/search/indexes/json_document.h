// A JSON value as a document.
#pragma once

#include <memory>
#include <string_view>

#include "server/base/byte_budget.h"
#include "server/search/engine/document.h"
#include "server/store/entry.h"

namespace tessera::search {

// Null if the entry is of another type.
std::unique_ptr<Document> JsonDocumentOf(store::EntryRef entry, ByteBudget& budget);
bool IsValidJsonPath(std::string_view path);

}  // namespace tessera::search
