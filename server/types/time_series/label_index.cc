#include "server/types/time_series/label_index.h"

#include <algorithm>

#include "server/store/background_free.h"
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

void LabelIndex::Database::Add(Key key, store::EntryRef stored) {
  const Series* added = ValueIf<Series>(stored);
  if (added == nullptr || added->labels().empty()) return;
  const auto& entry = *series.emplace(std::move(key), added->labels()).first;
  for (const auto& label : entry.second) by_label[label].insert(&entry);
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
  database.Add(std::move(place), keyspace_.db(db).Peek(prepared));
}

void LabelIndex::OnChange(int db, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  using enum store::ChangeKind;
  if (kind != kModified && kind != kInternal && kind != kForm && kind != kExpiry) Update(db, key);
}

void LabelIndex::OnFlush(int db) { Clear(databases_[db]); }

void LabelIndex::OnStaged(int db, uint16_t slot, store::EntryRef entry) {
  staged_[db].Add({slot, std::string(entry.key())}, entry);
}

void LabelIndex::OnStagingEnded(bool committed) {
  for (auto& [db, staged] : staged_) {
    if (committed) std::swap(databases_[db], staged);
    Clear(staged);
  }
  staged_.clear();
}

void LabelIndex::Clear(Database& database) {
  constexpr size_t kSeriesBytesMin = 200;
  const size_t count = database.series.size();
  store::FreeInBackground(keyspace_, database, count, count * kSeriesBytesMin);
  database = {};
}

void LabelIndex::OnDropSlot(int db, uint16_t slot) {
  Database& database = databases_[db];
  for (auto entry = database.series.lower_bound({slot, {}});
       entry != database.series.end() && entry->first.first == slot;)
    database.Erase(entry++);
}

const std::set<const LabelIndex::Database::Entry*>* LabelIndex::SeriesWith(int db,
                                                                           const Labels::value_type& label) const {
  const auto& by_label = databases_.at(db).by_label;
  const auto found = by_label.find(label);
  return found != by_label.end() ? &found->second : nullptr;
}

const Matcher* LabelIndex::MostSelective(int db, std::span<const Matcher> matchers) const {
  const Matcher* best = nullptr;
  size_t best_count = SIZE_MAX;
  for (const Matcher& matcher : matchers) {
    if (!matcher.selects()) continue;
    size_t count = 0;
    for (const std::string& value : matcher.values)
      if (const auto* series = SeriesWith(db, {matcher.name, value})) count += series->size();
    if (count < best_count) std::tie(best, best_count) = std::pair(&matcher, count);
  }
  return best;
}

// No iterator survives a pause, so each loop finds its place again.
Resumable LabelIndex::Visit(int db, std::span<const Matcher> matchers, size_t series_per_step,
                            std::function<void(const std::string& key)> visit) const {
  if (!databases_.contains(db)) co_return;
  Every every(series_per_step);
  const auto offer = [&](const Database::Entry& entry) {
    if (!keyspace_.hidden_slots().contains(entry.first.first) && MatchAll(matchers, entry.second))
      visit(entry.first.second);
  };
  const Matcher* matcher = MostSelective(db, matchers);
  if (matcher == nullptr) {
    const std::map<Key, Labels>& all = databases_.at(db).series;
    for (Key next;;) {
      auto entry = all.lower_bound(next);
      while (entry != all.end() && !every.IsDue()) offer(*entry++);
      if (entry == all.end()) co_return;
      next = entry->first;
      co_yield {};
    }
  }
  for (const std::string& value : matcher->values) {
    const Labels::value_type label(matcher->name, value);
    const Database::Entry* next = nullptr;
    for (const auto* series = SeriesWith(db, label); series != nullptr; series = SeriesWith(db, label)) {
      auto entry = series->lower_bound(next);
      while (entry != series->end() && !every.IsDue()) offer(**entry++);
      if (entry == series->end()) break;
      next = *entry;
      co_yield {};
    }
  }
}

}  // namespace tessera::time_series
