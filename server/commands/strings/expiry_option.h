// EX, PX, EXAT and PXAT behind commands on strings: SET, GETEX, MSETEX, INCREX.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/data.h"

namespace tessera {

enum class Unit : uint8_t { kSeconds, kMilliseconds };
enum class Base : uint8_t { kNow, kEpoch };

// An expiry as it stands in the request.
struct ExpiryOption {
  bool given = false;
  std::string_view text;
  Unit unit = Unit::kSeconds;
  Base base = Base::kNow;
};

// Consumes one of the options if it comes next. The same may be repeated (the last one counts), two different ones
// exclude each other.
bool CheckExpiryOption(protocol::ArgReader& args, ExpiryOption& option);

// To Unix milliseconds. Replies and returns false when it is no number, not positive or beyond 64 bits.
bool ResolveExpiry(CommandContext& ctx, const ExpiryOption& option, int64_t& unix_ms);

}  // namespace tessera
