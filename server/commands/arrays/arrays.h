// What the commands on arrays share: indexes as clients write and read them, and the form of a definition.
#pragma once

#include <cstdint>
#include <limits>
#include <span>
#include <string_view>

#include "server/commands/edit.h"
#include "server/store/array_object.h"

namespace tessera {

// Limits the replies that have a null for each missing value, because an array can have 2^64 of those.
inline constexpr uint64_t kArrayRangeMax = 1000000;
inline constexpr std::string_view kArrayRangeTooLong = "ERR range exceeds maximum of 1000000 items";

// Replies and returns false when it is none.
bool ReadIndex(CommandContext& ctx, std::string_view text, uint64_t& index);
// An integer; beyond its range a big number, which RESP2 has only as text.
void ReplyIndex(CommandContext& ctx, uint64_t index);
// The value at an index, or null.
void ReplyValueAt(CommandContext& ctx, const store::Array* array, uint64_t index);
// An index with its value.
void ReplyElement(CommandContext& ctx, const store::Array::Reader& at);

// LIMIT of ARSCAN and ARGREP; replies and returns false when it is none.
bool ReadLimit(CommandContext& ctx, std::string_view text, uint64_t& limit);

inline constexpr ArgSpec kArrayRange[] = {{.name = "key", .type = ArgType::kKey, .key_spec = 0},
                                          {.name = "start", .type = ArgType::kInteger},
                                          {.name = "end", .type = ArgType::kInteger}};

constexpr CommandRow ArrayCommand(std::string_view name, int arity, uint64_t flags, CommandHandler handler,
                                  std::span<const KeySpec> keys, std::span<const ArgSpec> args,
                                  std::string_view complexity, std::string_view summary) {
  return {.name = name,
          .arity = arity,
          .flags = flags,
          .acl = kAclArray,
          .handler = handler,
          .keys = keys,
          .group = Group::kArray,
          .since = "8.8.0",
          .complexity = complexity,
          .summary = summary,
          .args = args};
}

// For at most `count` values between two indexes, in either order.
inline uint64_t WorkOfIndexes(const store::Array& array, uint64_t from, uint64_t to, uint64_t count = UINT64_MAX) {
  return WorkOf(array, std::min(count, from < to ? to - from : from - to));
}

}  // namespace tessera
