// Lists of arguments that begin with their length, with Redis's error texts.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "protocol/args.h"
#include "protocol/number.h"

namespace tessera::search {

inline constexpr std::string_view kNoArgument = "Expected an argument, but none provided",
                                  kWrongArgumentType = "Could not convert argument to expected type",
                                  kOutOfBounds = "Value is outside acceptable bounds";

inline std::string BadArguments(std::string_view clause, std::string_view reason) {
  return std::string("Bad arguments for ").append(clause).append(": ").append(reason);
}

// Returns 0 after an error.
inline uint64_t ReadCount(protocol::ArgReader& args, std::string_view clause, int64_t min = 0,
                          int64_t max = INT64_MAX) {
  if (!args.HasNext()) args.Fail(BadArguments(clause, kNoArgument));
  const std::optional<int64_t> count = protocol::ParseInt64(args.Next());
  if (!count || *count < min || *count > max)
    args.Fail(BadArguments(clause, count ? kOutOfBounds : kWrongArgumentType));
  return args.ok() ? static_cast<uint64_t>(*count) : 0;
}

template <typename Text = std::string>
std::vector<Text> ReadCounted(protocol::ArgReader& args, std::string_view clause, int64_t max = INT64_MAX) {
  const uint64_t count = ReadCount(args, clause, 0, max);
  if (count > args.Remaining()) args.Fail(BadArguments(clause, kNoArgument));
  std::vector<Text> values;
  while (args.ok() && values.size() < count) values.emplace_back(args.Next());
  return values;
}

}  // namespace tessera::search
