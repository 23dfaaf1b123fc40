#include "server/types/time_series/label_index.h"

#include <algorithm>

#include "server/types/handlers.h"
#include "server/types/time_series/series.h"

namespace tessera::time_series {

LabelIndex::LabelIndex(store::Keyspace& keyspace) : keyspace_(keyspace) {
  keyspace.BeforeFirstUse(kType.feature, [this] {
    observing_ = true;
    keyspace_.AddObserver(this);
  });
}

LabelIndex::~LabelIndex() {
  if (observing_) keyspace_.RemoveObserver(this);
}

void LabelIndex::Database::Erase(std::map<Key, Labels>::iterator entry) {
  for (const auto& label : entry->second) {
    const auto found = by_label.find(label);
    if (found != by_label.end() && found->second.erase(&*entry) != 0 && found->second.empty()) by_label.erase(found);
  }
  series.erase(entry);
}

void LabelIndex::Update(int db, std::string_view key) {
  const store::KeyRef prepared = keyspace_.Prepare(key);
  Database& database = databases_[db];
  Key place = {prepared.slot(), std::string(key)};
  if (const auto old = database.series.find(place); old != database.series.end()) database.Erase(old);
  const Series* series = ValueIf<Series>(keyspace_.db(db).Peek(prepared));
  if (series == nullptr || series->labels().empty()) return;
  const auto& entry = *database.series.emplace(std::move(place), series->labels()).first;
  for (const auto& label : entry.second) database.by_label[label].insert(&entry);
}

void LabelIndex::OnChange(int db, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  using enum store::ChangeKind;
  if (kind != kModified && kind != kInternal && kind != kForm && kind != kExpiry) Update(db, key);
}

void LabelIndex::OnDropSlot(int db, uint16_t slot) {
  Database& database = databases_[db];
  for (auto entry = database.series.lower_bound({slot, {}});
       entry != database.series.end() && entry->first.first == slot;)
    database.Erase(entry++);
}

std::vector<std::string> LabelIndex::Find(int db, std::span<const Matcher> matchers) const {
  const auto found = databases_.find(db);
  if (found == databases_.end()) return {};
  const Database& database = found->second;

  // Only the series of the most selective matcher are looked at.
  std::vector<const std::set<const Database::Entry*>*> best;
  size_t best_count = SIZE_MAX;
  for (const Matcher& matcher : matchers) {
    if (!matcher.selects()) continue;
    decltype(best) sets;
    size_t count = 0;
    for (const std::string& value : matcher.values)
      if (const auto set = database.by_label.find({matcher.name, value}); set != database.by_label.end())
        count += sets.emplace_back(&set->second)->size();
    if (count < best_count) std::tie(best, best_count) = std::pair(std::move(sets), count);
  }

  std::vector<std::string> keys;
  const auto offer = [&](const Database::Entry& entry) {
    if (!keyspace_.hidden_slots().contains(entry.first.first) && MatchAll(matchers, entry.second))
      keys.push_back(entry.first.second);
  };
  if (best_count == SIZE_MAX) std::ranges::for_each(database.series, offer);
  for (const auto* set : best)
    for (const Database::Entry* entry : *set) offer(*entry);
  std::ranges::sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  return keys;
}

}  // namespace tessera::time_series
