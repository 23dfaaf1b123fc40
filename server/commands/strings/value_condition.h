// IFEQ, IFNE, IFDEQ and IFDNE: a string key is changed only if it holds this value, or not this one, or one with this
// digest. SET and DELEX.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "server/commands/data.h"

namespace tessera {

struct ValueCondition {
  enum class Kind : uint8_t { kNone, kEqual, kNotEqual, kDigestEqual, kDigestNotEqual } kind = Kind::kNone;
  std::string_view text;

  bool given() const { return kind != Kind::kNone; }
};

// Which condition a word begins; kNone when none.
ValueCondition::Kind ConditionCalled(std::string_view word);

// The result of a condition on a key that must be a string or missing. A missing key differs from every value. After
// kBadDigest the error has been sent. A missing key is not compared, so any digest is accepted for it.
enum class Verdict : uint8_t { kMet, kNotMet, kBadDigest };
Verdict Judge(CommandContext& ctx, const ValueCondition& condition, store::EntryRef entry);

// 16 hexadecimal digits.
std::string DigestOf(std::string_view value);

}  // namespace tessera
