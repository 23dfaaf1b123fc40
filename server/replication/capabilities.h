// What this version understands in a replication stream, for REPLCONF capa.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "server/replication/copy/target_state.h"
#include "server/values/type_descriptor.h"

namespace tessera {

// Valkey sends each replica what its version reads, and to older ones no dataset at all in which fields expire.
inline constexpr std::string_view kValkeyUnderstood = "9.1.0";

// The replica acknowledges after every kPromptAckBytes of the stream, and not only once a second. Its primary can then
// keep all that it has not acknowledged.
inline constexpr std::string_view kPromptAcksCapability = "tessera-prompt-acks";
inline constexpr int64_t kPromptAckBytes = 1 << 20;

inline std::vector<std::string_view> OwnCapabilities(TypeList types) {
  std::vector<std::string_view> all = {"eof", "psync2"};
  for (const store::Feature* feature :
       {&store::kFieldExpiry, &store::kArrays, &store::kMemberExpiry, &store::kTransactionRecords, &copy::kRecords})
    all.push_back(feature->capability);
  for (const TypeDescriptor* type : types) {
    all.push_back(type->feature.capability);
    if (type->later_feature != nullptr) all.push_back(type->later_feature->capability);
  }
  return all;
}

}  // namespace tessera
