// A pattern with a hash tag, such as {user1}*, names keys of only one slot.
#pragma once

#include <optional>
#include <string_view>

#include "protocol/glob.h"
#include "server/store/keyspace.h"

namespace tessera {

// The slot of all keys that can match, if the pattern is plain text to the end of its hash tag. A hash prefix is not
// enough, because a matching key may have a hash tag after it.
inline std::optional<int> SlotOfPattern(const store::Keyspace& keyspace, std::string_view pattern) {
  const size_t tag_end = pattern.find('}', pattern.find('{'));
  const bool has_tag = tag_end != std::string_view::npos && pattern[tag_end - 1] != '{';
  if (!protocol::IsLiteralGlob(has_tag ? pattern.substr(0, tag_end) : pattern)) return std::nullopt;
  return keyspace.SlotOf(pattern);
}

}  // namespace tessera
