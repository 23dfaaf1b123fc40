// Something in a dataset that older servers do not know, such as a data type. RDB versions and replicas depend on it.
#pragma once

#include <string_view>

namespace tessera::store {

// Features are constants and are compared by address.
struct Feature {
  std::string_view capability;  // a replica that knows the feature sends REPLCONF capa with this name
  std::string_view name;        // for messages, in the plural: "arrays"
  std::string_view servers;     // for messages: the servers that know it
  // A replica that does not know the feature can still follow, because its part of the data is left out.
  bool optional = false;
  // A given Redis 8 may lack the feature, because it comes from a module or a late release.
  bool needs_redis_module = false;
};

inline constexpr Feature kFieldExpiry = {
    .capability = "tessera-field-expiry",
    .name = "expiring hash fields",
    .servers = "Tessera, Valkey 9, or Redis 7.4 with a port that its primary can reach"};
inline constexpr Feature kArrays = {
    .capability = "tessera-arrays", .name = "arrays", .servers = "Redis 8.8 or Tessera"};
// Added in the same release as arrays, so they share a capability.
inline constexpr Feature kStreamProducers = {
    .capability = kArrays.capability, .name = "stream producers", .servers = "Redis 8.6 or Tessera", .optional = true};
inline constexpr Feature kMemberExpiry = {.capability = "tessera-member-expiry",
                                          .name = "expiring set members",
                                          .servers = "Redis 8.12 or Tessera",
                                          .needs_redis_module = true};
inline constexpr Feature kTransactionRecords = {.capability = "tessera-transactions",
                                                .name = "transactions across slots",
                                                .servers = "Tessera",
                                                .needs_redis_module = true};

}  // namespace tessera::store
