#include "server/search/cluster/definitions.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "server/cluster/cluster_shell.h"
#include "server/execution/server_state.h"
#include "server/search/state.h"
#include "server/store/murmur.h"

namespace tessera::search {
namespace {

// A version is the time in milliseconds, then these bits from the node's id to break ties.
constexpr int kVersionNodeBits = 16;

// An item of the section is this, then the entry's name.
struct VersionItem {
  uint64_t version = 0, hash = 0;
};

uint64_t StableHash(std::string_view bytes) { return store::Murmur64A(bytes, 0) | 1; }

}  // namespace

Definitions::Definitions(Services& services)
    : services_(services),
      section_(services.keyspace.section("search-versions")),
      catalog_section_(services.keyspace.section(kIndexesSection)) {}

void Definitions::ReadSection() {
  if (section_changes_ == section_.changes()) return;
  records_.clear();
  digest_ = 0;
  for (auto item = section_.items().begin(); item != section_.items().end();) {
    const auto place = item++;
    VersionItem head;
    const bool whole = place->size() > sizeof head;
    if (whole) std::memcpy(static_cast<void*>(&head), place->data(), sizeof head);
    if (whole && records_.emplace(place->substr(sizeof head), Record{head.version, head.hash, place}).second)
      digest_ += StableHash(*place);
    else
      section_.Remove(place);
  }
  section_changes_ = section_.changes();
  compare_indexes_ = compare_words_ = true;
}

void Definitions::ReadIndexes() {
  if (catalog_changes_ == catalog_section_.changes()) return;
  index_hashes_.clear();
  for (const auto& [name, live] : CatalogOf(services_).indexes())
    index_hashes_[name] = StableHash(EncodeSchema(live->schema()));
  catalog_changes_ = catalog_section_.changes();
  compare_indexes_ = true;
}

uint64_t Definitions::HashOfIndex(std::string_view name) {
  ReadIndexes();
  const auto found = index_hashes_.find(name);
  return found == index_hashes_.end() ? 0 : found->second;
}

uint64_t Definitions::HashOf(std::string_view entry) {
  if (entry.starts_with(kIndexKind)) return HashOfIndex(entry.substr(1));
  return StateOf(services_).dictionaries.entries().count(entry.substr(1));
}

std::string Definitions::BodyOf(std::string_view entry) {
  if (HashOf(entry) == 0) return {};
  if (entry.starts_with(kWordKind)) return "1";
  return EncodeSchema(CatalogOf(services_).indexes().find(entry.substr(1))->second->schema());
}

std::vector<std::string> Definitions::ChangedEntries() {
  Dictionaries& dictionaries = StateOf(services_).dictionaries;
  compare_words_ |= std::exchange(dictionaries_generation_, dictionaries.generation()) != dictionaries.generation();
  std::vector<std::string> changed;
  const auto add_if_new = [&](char kind, std::string_view name) {
    if (std::string entry = kind + std::string(name); !records_.contains(entry)) changed.push_back(std::move(entry));
  };
  const auto add_differing = [&](char kind) {
    for (auto at = records_.lower_bound(std::string(1, kind)); at != records_.end() && at->first[0] == kind; ++at)
      if (at->second.hash != HashOf(at->first)) changed.push_back(at->first);
  };
  if (std::exchange(compare_indexes_, false)) {
    add_differing(kIndexKind);
    for (const auto& [name, hash] : index_hashes_) add_if_new(kIndexKind, name);
  }
  if (std::exchange(compare_words_, false)) {
    add_differing(kWordKind);
    for (const auto& [name, place] : dictionaries.entries()) add_if_new(kWordKind, name);
  }
  return changed;
}

std::vector<std::string> Definitions::Refresh() {
  ReadSection();
  if (services_.cluster == nullptr || services_.server_state.is_replica() || services_.server_state.is_loading())
    return {};
  ReadIndexes();
  std::vector<std::string> changed = ChangedEntries();
  for (const std::string& entry : changed) {
    const auto record = records_.find(entry);
    if (record == records_.end()) {
      Stamp(entry, 1);
    } else if (HashOf(entry) == 0) {
      // No command has removed it, so the node has lost it, for example with a failed load. The others send it again.
      Forget(record);
    } else {
      Stamp(entry, record->second.version + 1);
    }
  }
  return changed;
}

void Definitions::ForgetRemoved() {
  if (std::exchange(digest_without_removed_, digest_) == digest_) return;
  for (auto next = records_.begin(); next != records_.end();)
    if (const auto record = next++; record->second.hash == 0) Forget(record);
}

Definitions::Record& Definitions::StampNow(std::string_view entry) {
  ReadSection();
  auto time = static_cast<uint64_t>(LoopOf(services_).now().unix_ms);
  if (const auto record = records_.find(entry); record != records_.end())
    time = std::max(time, (record->second.version >> kVersionNodeBits) + 2);
  const uint64_t node = StableHash(services_.cluster->core().self().view()) >> (64 - kVersionNodeBits);
  return Stamp(entry, time << kVersionNodeBits | node);
}

void Definitions::Forget(Records::iterator record) {
  digest_ -= StableHash(*record->second.place);
  section_.Remove(record->second.place);
  section_changes_ = section_.changes();
  records_.erase(record);
}

Definitions::Record& Definitions::Stamp(std::string_view entry, uint64_t version) {
  if (const auto old = records_.find(entry); old != records_.end()) Forget(old);
  const VersionItem head = {version, HashOf(entry)};
  const auto place = section_.Add(std::string(reinterpret_cast<const char*>(&head), sizeof head).append(entry));
  section_changes_ = section_.changes();
  digest_ += StableHash(*place);
  return records_.emplace(entry, Record{head.version, head.hash, place}).first->second;
}

}  // namespace tessera::search
