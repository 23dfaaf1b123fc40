#include "server/execution/change_reporter.h"

#include "server/clients/pubsub.h"
#include "server/config/config.h"
#include "server/execution/execution_unit.h"
#include "server/records/stats.h"

namespace tessera {

void ChangeReporter::OnChange(int db, uint16_t, std::string_view key, store::ChangeKind kind) {
  if (kind == store::ChangeKind::kExpired || kind == store::ChangeKind::kForm) return;
  if (kind == store::ChangeKind::kEvicted) {
    ++stats_.evicted_keys;
    if (config_.notify_keyspace_events != 0) pubsub_.NotifyKeyspace(db, 'e', "evicted", key);
    const std::string_view command[] = {config_.lazyfree_lazy_eviction ? "UNLINK" : "DEL", key};
    return unit_.Propagate(db, command);
  }
  ++changes_;
  if (kind != store::ChangeKind::kMovedAway) ++stats_.dirty;  // counts where it arrives
  if (config_.notify_keyspace_events == 0) [[likely]]
    return;
  if (keyspace_.expiry_mode() == store::ExpiryMode::kIgnore) return;
  if (kind == store::ChangeKind::kCreated) pubsub_.NotifyKeyspace(db, 'n', "new", key);
  if (kind == store::ChangeKind::kOverwritten || kind == store::ChangeKind::kReplaced)
    pubsub_.NotifyKeyspace(db, 'o', "overwritten", key);
}

void ChangeReporter::OnTypeChanged(int db, std::string_view key) {
  if (config_.notify_keyspace_events != 0 && keyspace_.expiry_mode() != store::ExpiryMode::kIgnore)
    pubsub_.NotifyKeyspace(db, 'c', "type_changed", key);
}

void ChangeReporter::OnExpired(int db, uint16_t, std::string_view key) {
  ++stats_.expired_keys;
  if (config_.notify_keyspace_events != 0) pubsub_.NotifyKeyspace(db, 'x', "expired", key);
  const std::string_view command[] = {config_.lazyfree_lazy_expire ? "UNLINK" : "DEL", key};
  unit_.Propagate(db, command);
}

void ChangeReporter::OnFieldsExpired(int db, uint16_t, std::string_view key, store::Type type,
                                     std::span<const std::string> fields, Left left) {
  const bool of_set = type == store::Type::kSet;
  stats_.expired_fields += fields.size();
  --changes_;      // OnChange follows. Whatever command has met them has not changed anything by that.
  --stats_.dirty;  // an expired key does not count either
  if (config_.notify_keyspace_events != 0) {
    pubsub_.NotifyKeyspace(db, of_set ? 's' : 'h', of_set ? "sexpired" : "hexpired", key,
                           std::vector<std::string_view>(fields.begin(), fields.end()));
    if (left == Left::kNothing) pubsub_.NotifyKeyspace(db, 'g', "del", key);
  }
  std::vector<std::string_view> command = {of_set ? "SREM" : "HDEL", key};
  command.insert(command.end(), fields.begin(), fields.end());
  unit_.Propagate(db, command);
}

void ChangeReporter::OnFlush(int db) {
  ++changes_;
  stats_.dirty += keyspace_.db(db).size();
}

void ChangeReporter::OnSwap(int, int) {
  ++changes_;
  ++stats_.dirty;
}

}  // namespace tessera
