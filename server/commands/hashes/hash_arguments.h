// Parses the arguments of the commands on hash fields. Redis and Valkey have the same commands, but check the arguments
// in a different order. A client that was made for Valkey gets the error that Valkey would send.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "server/commands/hashes/hash_view.h"

namespace tessera {

// Valkey's error for any wrong number of fields.
inline constexpr std::string_view kFieldCountInValkey =
    "ERR numfields should be greater than 0 and match the provided number of fields";

// FIELDS numfields field ..., to the end of the command, from argv[2] on. Replies and returns false on an error.
bool ReadFields(CommandContext& ctx, Argv& fields, std::string_view count_error_in_valkey = kFieldCountInValkey);

// Both the hash to be changed, if there is one, and these fields.
bool FindHashAndFields(CommandContext& ctx, store::EntryRef& entry, Argv& fields);

// FIELDS at argv[at], with other arguments behind it; moves to the last that belongs to it. `width`: words per field.
struct FieldsAnywhere {
  size_t width = 1;
  std::string_view count_error, nothing_error;  // the number is none, or no word follows it
};
bool ReadFieldsAnywhere(CommandContext& ctx, const FieldsAnywhere& wanted, size_t& at, Argv& fields);

// `unit_ms`: milliseconds in one unit of the argument; `base_ms`: what it counts from. To Unix milliseconds; replies
// and returns false when a field cannot expire then.
bool ReadFieldExpiry(CommandContext& ctx, std::string_view text, int64_t unit_ms, int64_t base_ms, int64_t& expiry_ms);

// Redis checks the key first, and Valkey the arguments. Both checks send their error.
template <typename KeyCheck, typename ArgumentCheck>
bool CheckKeyAndArguments(const CommandContext& ctx, KeyCheck key_is_right, ArgumentCheck arguments_are_right) {
  return ctx.session.of_valkey ? arguments_are_right() && key_is_right() : key_is_right() && arguments_are_right();
}

// ---- for clients that were made for Valkey

// The number in argv[at] and the fields behind it, to the end of the command.
bool ReadCountedFieldsOfValkey(CommandContext& ctx, size_t at, size_t width, std::string_view count_error,
                               Argv& fields);

// Options from argv[at] on, which stand before FIELDS there. `take(at, end)` reads the one at argv[at] and may move on
// to its value; it replies and returns false on an error.
template <typename Take>
bool ReadValkeyArguments(CommandContext& ctx, size_t at, size_t width, Argv& fields, Take take) {
  const auto is_fields = [](std::string_view word) { return protocol::EqualsIgnoreCase(word, "FIELDS"); };
  const size_t end = std::ranges::find_if(ctx.argv.subspan(at), is_fields) - ctx.argv.begin();
  if (end + 1 >= ctx.argv.size()) return ctx.reply.Error(kFieldCountInValkey), false;
  for (; at < end; ++at)
    if (!take(at, end)) return false;
  return ReadCountedFieldsOfValkey(ctx, end + 1, width, kFieldCountInValkey, fields);
}

}  // namespace tessera
