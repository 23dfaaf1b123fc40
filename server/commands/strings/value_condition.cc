#include "server/commands/strings/value_condition.h"

#include <fmt/format.h>

#include "server/store/hash.h"

namespace tessera {
namespace {

constexpr size_t kDigestChars = 16;

}  // namespace

ValueCondition::Kind ConditionCalled(std::string_view word) {
  using Kind = ValueCondition::Kind;
  if (protocol::EqualsIgnoreCase(word, "IFEQ")) return Kind::kEqual;
  if (protocol::EqualsIgnoreCase(word, "IFNE")) return Kind::kNotEqual;
  if (protocol::EqualsIgnoreCase(word, "IFDEQ")) return Kind::kDigestEqual;
  if (protocol::EqualsIgnoreCase(word, "IFDNE")) return Kind::kDigestNotEqual;
  return Kind::kNone;
}

std::string DigestOf(std::string_view value) { return fmt::format("{:016x}", store::HashKey(value, 0)); }

Verdict Judge(CommandContext& ctx, const ValueCondition& condition, store::EntryRef entry) {
  using Kind = ValueCondition::Kind;
  if (!condition.given()) return Verdict::kMet;
  const bool wants_equal = condition.kind == Kind::kEqual || condition.kind == Kind::kDigestEqual;
  if (!entry) return wants_equal ? Verdict::kNotMet : Verdict::kMet;
  store::IntScratch scratch;
  const std::string_view value = entry.AsString(scratch);
  bool equal;
  if (condition.kind == Kind::kEqual || condition.kind == Kind::kNotEqual) {
    equal = value == condition.text;
  } else if (condition.text.size() == kDigestChars) {
    equal = protocol::EqualsIgnoreCase(DigestOf(value), condition.text);
  } else {
    ctx.reply.Error("ERR must be exactly 16 hexadecimal characters");
    return Verdict::kBadDigest;
  }
  return equal == wants_equal ? Verdict::kMet : Verdict::kNotMet;
}

}  // namespace tessera
