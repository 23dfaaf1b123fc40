#include "server/replication/stream_features.h"

#include "protocol/args.h"

namespace tessera {

void ReplicaFeatures::AddCapability(std::string_view capability) {
  constexpr size_t kCapabilitiesMax = 64, kCapabilityBytesMax = 64;
  is_redis_8_ |= protocol::EqualsIgnoreCase(capability, "rdb-channel-repl");
  if (capabilities_.size() < kCapabilitiesMax && capability.size() <= kCapabilityBytesMax)
    capabilities_.emplace(capability);
}

bool ReplicaFeatures::Knows(const store::Feature& feature) const {
  if (&feature == &store::kFieldExpiry && !is_server_) return true;
  return capabilities_.contains(feature.capability) ||
         (is_redis_8_ && !feature.needs_redis_module && !feature.optional);
}

void ReplicaFeatures::OnSnapshot(const store::Keyspace& keyspace) {
  for (const auto& [feature, created] : keyspace.features_created())
    if (is_redis_8_ && feature->needs_redis_module && keyspace.Has(*feature))
      capabilities_.emplace(feature->capability);
}

void StreamFeatures::Update(int64_t offset) {
  for (const auto& [feature, created] : keyspace_.features_created()) {
    if (feature->optional) continue;
    Use& use = uses_[feature];
    const bool present = keyspace_.Has(*feature);
    if (present || use.present || created != use.created) use = {offset, created, present};
  }
}

const store::Feature* StreamFeatures::MissingForSnapshot(const ReplicaFeatures& replica) const {
  for (const auto& [feature, created] : keyspace_.features_created())
    if (!feature->optional && !replica.MayLoad(*feature) && keyspace_.Has(*feature)) return feature;
  return nullptr;
}

const store::Feature* StreamFeatures::MissingAfter(int64_t offset, const ReplicaFeatures& replica) const {
  for (const auto& [feature, use] : uses_)
    if (offset < use.until && !replica.Knows(*feature)) return feature;
  return nullptr;
}

}  // namespace tessera
