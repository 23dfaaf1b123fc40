// What the families of data commands share: refusals, limits and the few decisions that depend on who is asking.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/execution/context.h"
#include "server/execution/offload/work.h"

namespace tessera {

inline constexpr std::string_view kStringTooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr std::string_view kOutOfMemory = "OOM out of memory";
inline constexpr std::string_view kNotPositive = "ERR value is out of range, must be positive";
inline constexpr std::string_view kDbOutOfRange = "ERR DB index is out of range";
inline constexpr std::string_view kSameObject = "ERR source and destination objects are the same";

// The primary's stream and our own log are believed: limits that guard against clients do not apply to them, and keys
// are deleted on their word, never by our clock.
inline bool IsReplay(const Session& session) {
  return session.kind == SessionKind::kPrimary || session.kind == SessionKind::kLoader ||
         session.kind == SessionKind::kSlotSource;
}
// The same, or the command repeats what has happened to a copy of its key (execution/trial.h). No limit may refuse it.
bool IsDecided(const CommandContext& ctx);

// Longest string commands may build (proto-max-bulk-len).
int64_t StringBytesMax(const CommandContext& ctx);

// Replies and returns false when `size + appended` bytes would be too long a string.
bool CheckStringLength(CommandContext& ctx, uint64_t size, uint64_t appended);

// Replies WRONGTYPE and returns false unless the entry is a string. A missing one passes.
inline bool CheckString(CommandContext& ctx, store::EntryRef entry) {
  if (!entry || entry.type() == store::Type::kString) return true;
  ctx.reply.Error(kWrongType);
  return false;
}

// For commands that looked at a string as bytes and changed nothing: Redis leaves it "raw" all the same. Not a change
// to replicas. The entry is gone afterwards.
void LeaveRaw(CommandContext& ctx, std::string_view key, store::EntryRef entry);

// For numbers of arguments that the row's arity allows and the command does not.
void RefuseArity(CommandContext& ctx);

// Replies and returns false when `text` is no integer.
inline bool ReadInteger(CommandContext& ctx, std::string_view text, int64_t& value) {
  if (auto parsed = protocol::ParseInt64(text)) {
    value = *parsed;
    return true;
  }
  ctx.reply.Error(kNotAnInteger);
  return false;
}

// As Redis reads unsigned numbers: canonical ones, and beyond them whatever strtoull makes of the text.
bool ParseUnsigned(const char* text, uint64_t& value);

// Decimal text of a number on the stack, for propagated commands.
class NumberText {
 public:
  explicit NumberText(int64_t value) : length_(protocol::WriteInt64(value, text_)) {}
  operator std::string_view() const { return {text_, length_}; }  // NOLINT: meant to stand for its text

 private:
  char text_[protocol::kMaxIntegerChars];
  size_t length_;
};

// Replies with an array of bulk strings.
template <typename Strings>
void ReplyStrings(protocol::ReplyWriter& reply, const Strings& strings) {
  reply.Array(std::ssize(strings));
  for (const auto& text : strings) reply.Bulk(text);
}

void ReplyInvalidExpireTime(CommandContext& ctx);

// Whether setting this expiry means deleting the key. Replicas and the loader keep the key until they are told.
bool IsAlreadyExpired(const CommandContext& ctx, int64_t unix_ms);

// Deletes a key whose new expiry lies in the past, and propagates the deletion in place of the command.
void DeleteAsExpired(CommandContext& ctx, std::string_view key);

// Of a command that has nothing to store.
void EraseTarget(CommandContext& ctx, std::string_view target);

// A database number between 0 and the number of databases; otherwise replies and returns false.
bool ReadDatabase(CommandContext& ctx, std::string_view text, int& db);

// `count` different numbers below `size`, count <= size, in no particular order: random members of a value.
std::vector<uint64_t> ChooseIndexes(store::Keyspace& keyspace, uint64_t size, uint64_t count);

// With a negative count, the elements may repeat.
inline uint64_t WorkOfRandomElements(const store::Object& value, int64_t count) {
  const auto wanted = static_cast<uint64_t>(count < 0 ? -count : count);
  return kHeavyWork * (count < 0 ? WorkOfDraws(value, wanted) : WorkOf(value, wanted));
}

// For a value that the command does not name as a key. Replies and returns false if tiering-dir cannot deliver it.
bool CheckReadable(CommandContext& ctx, store::EntryRef entry);

}  // namespace tessera
