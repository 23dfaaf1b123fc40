#include "server/durability/rdb_options.h"

#include <algorithm>

#include "server/config/config.h"
#include "server/execution/server_state.h"
#include "server/values/back_lengths.h"

namespace tessera {

SnapshotOptions RdbOptions(const config::Config& config, const store::Keyspace& keyspace,
                           const ServerState& server_state, const ReplicationStream& stream, int64_t now_s) {
  SnapshotOptions options;
  options.rdb = {.compress = config.rdbcompression, .checksum = config.rdbchecksum};
  options.rdb.back_lengths = ConfiguredBackLengths(config);
  options.key_delay_us = config.rdb_key_save_delay;
  options.hides_keys = config.hide_user_data_from_log;
  using Policy = config::MaxmemoryPolicy;
  const Policy policy = config.maxmemory_policy;
  options.idle_times = policy == Policy::kVolatileLru || policy == Policy::kAllKeysLru ||
                       policy == Policy::kVolatileLrm || policy == Policy::kAllKeysLrm;
  options.info = {.created_s = now_s,
                  .used_memory = keyspace.memory().total() + keyspace.bytes_on_disk(),
                  .fields_expire = keyspace.HasElementExpiries(),
                  .has_producers = keyspace.Has(store::kStreamProducers),
                  .has_arrays = keyspace.Has(store::kArrays),
                  .members_expire = keyspace.Has(store::kMemberExpiry),
                  .replication_id = server_state.known_as(),
                  .replication_offset = stream.offset(),
                  .replication_database = std::max(0, stream.selected_db()),
                  .offset_without_id = config.has_bus(),
                  .hash_prefixes = keyspace.hash_prefixes().Text()};
  return options;
}

SnapshotOptions OwnFileOptions(const config::Config& config, const store::Keyspace& keyspace,
                               const ServerState& server_state, const ReplicationStream& stream, int64_t now_s) {
  SnapshotOptions options = RdbOptions(config, keyspace, server_state, stream, now_s);
  if (!keyspace.hidden_slots().any()) return options;
  options.slot_filter = [hidden = keyspace.hidden_slots()](uint16_t slot) { return !hidden.contains(slot); };
  options.info.replication_id = {};
  return options;
}

}  // namespace tessera
