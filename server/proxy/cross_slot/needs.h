// What a command needs of its keys when it runs on copies. It follows from the Needs of the command's definition.
#pragma once

#include <optional>

#include "server/cluster/transactions/work.h"

namespace tessera::proxy::cross_slot {

using transactions::Excerpt;

// Extends the excerpt of the key at argv[index]. The arguments may be invalid.
using ExtendExcerpt = void (*)(Argv argv, size_t index, Excerpt& excerpt);

struct Need {
  ExtendExcerpt extend = nullptr;  // null: the whole value
  // The copy does not give the true reply, so the owners execute the command as well.
  bool runs_twice = false;
};

Need NeedOf(const CommandRow& row, Argv argv);

// How a command depends on the order in which a node keeps the elements of a collection.
enum class OrderUse : uint8_t { kNone, kListing, kCursor, kDraw };
OrderUse OrderUseOf(const CommandRow& row);

// Whether its result may depend on chance.
bool MayDraw(const CommandRow& row);
// Whether the reply may list elements of a collection, and cannot be much larger than that.
bool ListsElements(const CommandRow& row);

// Whether an option of XREAD or XREADGROUP is given.
bool HasStreamOption(Argv argv, std::string_view option);
// Of a valid XREADGROUP.
std::optional<std::string_view> ConsumerGroupOf(const CommandRow& row, Argv argv);

// DEL, EXISTS and the like.
inline bool OnlyNeedsExistence(const CommandRow& row) {
  return row.group == Group::kGeneric && row.across.splitting.step == 1;
}

inline bool IsDeletion(const CommandRow& row) { return OnlyNeedsExistence(row) && row.has(kWrite); }

// The others depend on the client's session, or on whether a script runs.
inline bool MayRunAtOwner(const CommandRow& row) {
  return !row.has(kEndsTransaction) && row.across.needs != Needs::kSortPatterns &&
         row.across.needs != Needs::kFieldsets;
}

}  // namespace tessera::proxy::cross_slot
