// A simulated primary with synchronous replication: the real Participant, and what server/cluster/transactions does
// around it. A piece of work is the number of an attempt and its slots, and is also its own reply.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "cluster/transactions/participant.h"
#include "tests/sim/scheduler.h"
#include "tests/transactions/history.h"

namespace tessera::cluster::transactions {

class Primary final : public Participant::Host {
 public:
  using Task = std::function<void()>;
  struct Dataset {
    Values values;
    std::map<Id, std::string> records;
  };
  enum class Role : uint8_t { kServing, kReplacedUnnoticed, kDown };

  Primary(sim::Scheduler& scheduler, sim::Random& random, const Dataset& dataset)
      : data(dataset), replicated(dataset), scheduler_(scheduler), random_(random) {
    for (const auto& [id, bytes] : data.records) participant.Restore(id, Record::Decode(bytes));
  }

  std::string Apply(std::string_view work) override {
    const std::vector<Slot> numbers = DecodeSlots(work);
    for (size_t i = 1; i < numbers.size(); ++i) data.values[numbers[i]] += static_cast<char16_t>(numbers[0]);
    OnChange();
    return std::string(work);
  }
  void Save(const Id& id, const Record& record) override {
    data.records[id] = record.Encode();
    OnChange();
  }
  void Erase(const Id& id) override {
    data.records.erase(id);
    OnChange();
  }
  void OnGranted(const Locks::Request& request) override {
    if (auto waiter = waiters_.extract(request.owner)) After(random_.Below(2), std::move(waiter.mapped()));
  }

  void After(Millis delay, Task task) {
    scheduler_.After(delay, [this, task = std::move(task)] {
      if (role != Role::kDown) task();
    });
  }
  // The lock may be lost again when `then` runs.
  void Lock(const Id& id, Locks::Request request, Task then) {
    request.owner = ++last_owner_;
    if (participant.Lock(id, std::move(request))) return then();
    waiters_[last_owner_] = std::move(then);
  }
  void WhenReplicated(Task task) {
    if (!has_changes_) return task();
    held_.push_back(std::move(task));
  }

  Participant participant{*this};
  Dataset data, replicated;
  Role role = Role::kServing;

 private:
  void OnChange() {
    if (std::exchange(has_changes_, true)) return;
    After(random_.Between(1, 6), [this] {
      if (role != Role::kServing) return;
      replicated = data;
      has_changes_ = false;
      for (const Task& task : std::exchange(held_, {})) task();
    });
  }

  sim::Scheduler& scheduler_;
  sim::Random& random_;
  std::map<uint64_t, Task> waiters_;
  uint64_t last_owner_ = 0;
  bool has_changes_ = false;
  std::vector<Task> held_;
};

}  // namespace tessera::cluster::transactions
