#include "server/commands/hashes/hash_arguments.h"

#include <limits>
#include <optional>

#include "server/commands/table.h"

namespace tessera {
namespace {

std::optional<size_t> ReadCount(CommandContext& ctx, std::string_view text, std::string_view error) {
  const auto count = protocol::ParseInt64(text);
  if (count && *count >= 1 && *count <= std::numeric_limits<int32_t>::max()) return static_cast<size_t>(*count);
  ctx.reply.Error(error);
  return std::nullopt;
}

}  // namespace

bool ReadFields(CommandContext& ctx, Argv& fields, std::string_view count_error_in_valkey) {
  if (ctx.session.of_valkey) return ReadCountedFieldsOfValkey(ctx, 3, 1, count_error_in_valkey, fields);
  if (!protocol::EqualsIgnoreCase(ctx.argv[2], "FIELDS")) {
    ctx.reply.Error("ERR Mandatory argument FIELDS is missing or not at the right position");
    return false;
  }
  const auto count = protocol::ParseInt64(ctx.argv[3]);
  if (!count || *count < 1) return ctx.reply.Error("ERR Number of fields must be a positive integer"), false;
  fields = ctx.argv.subspan(4);
  if (static_cast<size_t>(*count) == fields.size()) return true;
  ctx.reply.Error("ERR The `numfields` parameter must match the number of arguments");
  return false;
}

bool FindHashAndFields(CommandContext& ctx, store::EntryRef& entry, Argv& fields) {
  const auto find = [&] {
    entry = FindHashForWrite(ctx, ctx.argv[1]);
    return CheckType(ctx, entry, store::Type::kHash);
  };
  return CheckKeyAndArguments(ctx, find, [&] { return ReadFields(ctx, fields); });
}

bool ReadFieldsAnywhere(CommandContext& ctx, const FieldsAnywhere& wanted, size_t& at, Argv& fields) {
  if (!fields.empty()) return ctx.reply.Error("ERR FIELDS keyword specified multiple times"), false;
  if (at + 2 >= ctx.argv.size() && !wanted.nothing_error.empty()) return ctx.reply.Error(wanted.nothing_error), false;
  if (at + 1 >= ctx.argv.size()) return RefuseArity(ctx), false;
  const auto count = ReadCount(ctx, ctx.argv[at + 1], wanted.count_error);
  if (!count) return false;
  const size_t words = *count * wanted.width;
  if (ctx.argv.size() - at - 2 < words) return ctx.reply.Error("ERR wrong number of arguments"), false;
  fields = ctx.argv.subspan(at + 2, words);
  at += 1 + words;
  return true;
}

bool ReadFieldExpiry(CommandContext& ctx, std::string_view text, int64_t unit_ms, int64_t base_ms, int64_t& expiry_ms) {
  constexpr int64_t kMax = (int64_t{1} << 46) - 1;  // as far as Redis can keep the instant of a field
  if (!ReadInteger(ctx, text, expiry_ms)) return false;
  if (expiry_ms < 0 && !ctx.session.of_valkey) {
    ctx.reply.Error("ERR invalid expire time, must be >= 0");
    return false;
  }
  if (expiry_ms >= 0 && !__builtin_mul_overflow(expiry_ms, unit_ms, &expiry_ms) &&
      !__builtin_add_overflow(expiry_ms, base_ms, &expiry_ms)) {
    if (IsReplay(ctx.session) || ctx.session.of_valkey)
      expiry_ms = std::min(expiry_ms, kMax);  // Valkey takes later ones
    if (expiry_ms <= kMax) return true;
  }
  ReplyInvalidExpireTime(ctx);
  return false;
}

bool ReadCountedFieldsOfValkey(CommandContext& ctx, size_t at, size_t width, std::string_view count_error,
                               Argv& fields) {
  int64_t count;
  if (!ReadInteger(ctx, ctx.argv[at], count)) return false;
  fields = ctx.argv.subspan(at + 1);
  // Divided, because a product may be too large.
  if (count >= 1 && fields.size() % width == 0 && static_cast<size_t>(count) == fields.size() / width) return true;
  ctx.reply.Error(count_error);
  return false;
}

}  // namespace tessera
