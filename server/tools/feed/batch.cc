#include "server/tools/feed/batch.h"

#include <fmt/format.h>

#include "cluster/base/text.h"

namespace tessera::tools {

std::optional<SourcePosition> SourcePosition::Decode(std::string_view text) {
  const std::vector<std::string_view> parts = cluster::Split(text, ':', false);
  SourcePosition position = {std::string(parts[0])};
  const std::optional<SlotSet> slots = copy::DecodeSlots(parts.back());
  if (parts.size() != 4 || !slots || !cluster::ParseNumber(parts[1], position.offset) ||
      !cluster::ParseNumber(parts[2], position.db))
    return std::nullopt;
  position.used = *slots;
  return position;
}

std::string SourcePosition::Encode() const {
  return fmt::format("{}:{}:{}:{}", history, offset, db, copy::EncodeSlots(used));
}

}  // namespace tessera::tools
