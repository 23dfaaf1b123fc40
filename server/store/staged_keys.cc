#include "server/store/staged_keys.h"

#include <utility>

#include "server/store/check.h"
#include "server/store/keyspace_tables.h"

namespace tessera::store {

StagedKeys::~StagedKeys() {
  if (databases_.empty()) return;
  for (const auto& [index, staged] : databases_) {
    keyspace_.internals_->doomed_keys += staged->size();
    keyspace_.internals_->graveyard.push_back({.all = std::move(staged->tables_)});
  }
  for (ChangeObserver* observer : keyspace_.observers_) observer->OnStagingEnded(/*committed=*/false);
}

Database& StagedKeys::db(int index) {
  std::unique_ptr<Database>& staged = databases_[index];
  if (staged == nullptr) {
    staged = std::unique_ptr<Database>(new Database(keyspace_, index));
    staged->is_staged_ = true;
  }
  return *staged;
}

void StagedKeys::Commit() {
  const HiddenSlots hidden = keyspace_.hidden_slots();
  for (const auto& [index, staged] : databases_) {
    Database& served = keyspace_.db(index);
    STORE_CHECK(served.tables_->AllKeys() == 0);
    // Empty tables may still have buckets.
    keyspace_.internals_->graveyard.push_back({.all = std::exchange(served.tables_, std::move(staged->tables_))});
    served.RenewStamp();
  }
  keyspace_.internals_->context.resize_began = true;
  for (uint32_t slot = 0; slot < kSlotCount; ++slot)
    if (hidden.contains(slot)) keyspace_.HideSlot(static_cast<uint16_t>(slot), true);
  for (ChangeObserver* observer : keyspace_.observers_) {
    observer->OnStagingEnded(/*committed=*/true);
    for (const auto& [index, staged] : databases_) observer->OnSwap(index, index);
  }
  databases_.clear();
}

}  // namespace tessera::store
