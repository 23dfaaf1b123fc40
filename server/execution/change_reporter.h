// Observes the keyspace. It counts the changes, propagates expiry and eviction, and publishes keyspace events. Loop
// thread.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/store/keyspace.h"

namespace tessera {

namespace config {
struct Config;
}
class ExecutionUnit;
class PubSub;
struct Stats;

class ChangeReporter final : public store::ChangeObserver {
 public:
  ChangeReporter(const config::Config& config, store::Keyspace& keyspace, ExecutionUnit& unit, PubSub& pubsub,
                 Stats& stats)
      : config_(config), keyspace_(keyspace), unit_(unit), pubsub_(pubsub), stats_(stats) {}

  // How many changes there were: a command that leaves the number as it was has changed nothing.
  uint64_t changes() const { return changes_; }

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnTypeChanged(int db, std::string_view key) override;
  void OnExpired(int db, uint16_t slot, std::string_view key) override;
  void OnFieldsExpired(int db, uint16_t slot, std::string_view key, store::Type type,
                       std::span<const std::string> fields, Left left) override;
  void OnFlush(int db) override;
  void OnSwap(int first, int second) override;

 private:
  const config::Config& config_;
  store::Keyspace& keyspace_;
  ExecutionUnit& unit_;
  PubSub& pubsub_;
  Stats& stats_;
  uint64_t changes_ = 0;
};

}  // namespace tessera
