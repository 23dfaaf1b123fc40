// Finds the series of a node by their labels. It observes the keyspace from the first series on.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "server/base/resumable.h"
#include "server/store/keyspace.h"
#include "server/types/time_series/labels.h"
#include "server/values/type_descriptor.h"

namespace tessera::time_series {

class LabelIndex final : public TypeState, private store::ChangeObserver {
 public:
  explicit LabelIndex(store::Keyspace& keyspace);
  ~LabelIndex() override;

  // After a series' labels were changed in place.
  void Update(int db, std::string_view key);
  // Visits the matching keys in any order. They may have expired. Slots that are being imported are left out. A series
  // that is created or gets new labels between two steps may be missed or be visited twice.
  Resumable Visit(int db, std::span<const Matcher> matchers, size_t series_per_step,
                  std::function<void(const std::string& key)> visit) const;

 private:
  using Key = std::pair<uint16_t, std::string>;  // with its slot in front, so that a slot is one range
  struct Database {
    using Entry = std::pair<const Key, Labels>;
    void Add(Key key, store::EntryRef stored);  // if it is a series with labels
    void Erase(std::map<Key, Labels>::iterator entry);

    std::map<Key, Labels> series;
    std::map<Labels::value_type, std::set<const Entry*>> by_label;
  };

  // Null if there are none.
  const std::set<const Database::Entry*>* SeriesWith(int db, const Labels::value_type& label) const;
  // Null if no matcher selects.
  const Matcher* MostSelective(int db, std::span<const Matcher> matchers) const;

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int db) override;
  void OnDropSlot(int db, uint16_t slot) override;
  void OnSwap(int first, int second) override { std::swap(databases_[first], databases_[second]); }
  void OnStaged(int db, uint16_t slot, store::EntryRef entry) override;
  void OnStagingEnded(bool committed) override;
  void Clear(Database& database);

  store::Keyspace& keyspace_;
  bool observing_ = false;
  std::map<int, Database> databases_, staged_;
};

}  // namespace tessera::time_series
