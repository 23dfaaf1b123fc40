// What a command needs of its keys when it runs on copies. Without an entry in needs.cc, it needs the whole values.
#pragma once

#include <optional>

#include "server/cluster/transactions/work.h"

namespace tessera::proxy::cross_slot {

using transactions::Excerpt;

struct Need {
  // Extends the excerpt of the key at argv[index]. The arguments may be invalid. Null: the whole value.
  void (*extend)(Argv argv, size_t index, Excerpt& excerpt) = nullptr;
  // The copy does not give the true reply, so the owners execute the command as well.
  bool runs_twice = false;
};

Need NeedOf(const CommandRow& row, Argv argv);

// Whether an option of XREAD or XREADGROUP is given.
bool HasStreamOption(Argv argv, std::string_view option);
// Of a valid XREADGROUP.
std::optional<std::string_view> ConsumerGroupOf(const CommandRow& row, Argv argv);

}  // namespace tessera::proxy::cross_slot
