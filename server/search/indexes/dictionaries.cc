#include "server/search/indexes/dictionaries.h"

namespace tessera::search {

std::string Dictionaries::EntryFor(std::string_view dictionary, std::string_view word) {
  return std::to_string(dictionary.size()).append(":").append(dictionary).append(word);
}

void Dictionaries::Refresh() {
  if (section_changes_ == section_.changes()) return;
  entries_.clear();
  for (auto item = section_.items().begin(); item != section_.items().end();) {
    const auto place = item++;
    if (!entries_.emplace(*place, place).second) section_.Remove(place);
  }
  section_changes_ = section_.changes();
  ++generation_;
}

const Dictionaries::Entries& Dictionaries::entries() {
  Refresh();
  return entries_;
}

uint64_t Dictionaries::generation() {
  Refresh();
  return generation_;
}

bool Dictionaries::Set(std::string_view entry, bool present) {
  Refresh();
  const auto found = entries_.find(entry);
  if (present == (found != entries_.end())) return false;
  if (present) {
    const auto place = section_.Add(entry);
    entries_.emplace(*place, place);
  } else {
    const auto place = found->second;
    entries_.erase(found);
    section_.Remove(place);
  }
  section_changes_ = section_.changes();
  return true;
}

std::vector<std::string_view> Dictionaries::Words(std::string_view dictionary, std::string_view from, size_t most) {
  Refresh();
  const std::string start = EntryFor(dictionary, "");
  std::vector<std::string_view> words;
  for (auto at = entries_.lower_bound(EntryFor(dictionary, from));
       words.size() < most && at != entries_.end() && at->first.starts_with(start); ++at)
    words.push_back(at->first.substr(start.size()));
  return words;
}

}  // namespace tessera::search
