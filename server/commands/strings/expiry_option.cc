#include "server/commands/strings/expiry_option.h"

namespace tessera {

bool CheckExpiryOption(protocol::ArgReader& args, ExpiryOption& option) {
  auto check = [&](std::string_view word, Unit unit, Base base) {
    if (option.given && (option.unit != unit || option.base != base)) return false;
    if (!args.Check(word, 1)) return false;
    option = {true, args.Next(), unit, base};
    return true;
  };
  return check("EX", Unit::kSeconds, Base::kNow) || check("PX", Unit::kMilliseconds, Base::kNow) ||
         check("EXAT", Unit::kSeconds, Base::kEpoch) || check("PXAT", Unit::kMilliseconds, Base::kEpoch);
}

bool ResolveExpiry(CommandContext& ctx, const ExpiryOption& option, int64_t& unix_ms) {
  int64_t value;
  if (!ReadInteger(ctx, option.text, value)) return false;
  bool valid = value > 0;
  if (valid && option.unit == Unit::kSeconds) valid = !__builtin_mul_overflow(value, int64_t{1000}, &value);
  if (valid && option.base == Base::kNow) valid = !__builtin_add_overflow(value, ctx.now.unix_ms, &value);
  if (!valid) {
    ReplyInvalidExpireTime(ctx);
    return false;
  }
  unix_ms = value;
  return true;
}

}  // namespace tessera
