#include "server/values/back_lengths.h"

#include <algorithm>

#include "persistence/rdb/null_visitor.h"
#include "server/base/version.h"
#include "server/config/config.h"
#include "server/values/value_walk.h"

namespace tessera {

using persistence::BackLengths;

BackLengths ConfiguredBackLengths(const config::Config& config) {
  return config.short_back_lengths ? BackLengths::kShort : BackLengths::kPadded;
}

BackLengths BackLengthsOfValkey(std::string_view version) {
  const std::optional<int> number = VersionNumber(version);
  const bool is_short = number >= VersionNumber("9.1.0") && number <= VersionNumber("9.1.2");
  return is_short ? BackLengths::kShort : BackLengths::kPadded;
}

std::optional<BackLengths> BackLengthsOf(const ServerVersions& server) {
  if (!server.tessera.empty()) return BackLengths::kPadded;
  if (!server.valkey.empty()) return BackLengthsOfValkey(server.valkey);
  if (server.redis.empty()) return std::nullopt;
  return IsVersionAtLeast(server.redis, 8, 8) ? BackLengths::kShort : BackLengths::kPadded;
}

std::optional<BackLengths> BackLengthsByInfo(std::string_view info) {
  const auto after = [info](std::string_view label) {
    const size_t at = info.find(label);
    const std::string_view rest = info.substr(at == std::string_view::npos ? info.size() : at + label.size());
    return rest.substr(0, rest.find('\r'));
  };
  return BackLengthsOf({after("\nredis_version:"), after("\nvalkey_version:"), after("\ntessera_version:")});
}

bool DependsOnBackLengths(const store::Object* object) {
  struct Search final : persistence::NullVisitor {
    void Entry(persistence::StreamId, std::span<const std::string_view> fields_and_values) override {
      found |= std::ranges::any_of(fields_and_values, persistence::HasTwoBackLengths);
    }
    bool found = false;
  } search;
  if (object != nullptr && object->type() == store::Type::kStream) TellValue(*object, {}, search);
  return search.found;
}

}  // namespace tessera
