#include "server/search/indexes/catalog.h"

#include "server/execution/eviction.h"
#include "server/execution/server_state.h"
#include "server/execution/services.h"
#include "server/memory/memory_meter.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/search/aggregation/rows.h"
#include "server/search/indexes/dictionaries.h"
#include "server/search/indexes/indexer.h"
#include "server/search/indexes/json_document.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

// Lets the thread that frees large values free an index.
class DroppedIndex final : public store::Object {
 public:
  explicit DroppedIndex(LiveIndex* live) : live_(live) {}
  store::Type type() const override { return store::Type::kModule; }
  std::string_view encoding() const override { return "raw"; }
  uint64_t size() const override { return live_->index.id_limit(); }
  size_t MemoryBytes() const override { return live_->index.statistics().total_bytes(); }
  std::unique_ptr<Object> Clone() const override { return nullptr; }
  size_t FreeEffort() const override { return size(); }

 private:
  std::unique_ptr<LiveIndex> live_;
};

std::string CheckPaths(const Schema& schema) {
  if (schema.on != DocumentType::kJson) return {};
  for (const Field& field : schema.fields)
    if (!IsValidJsonPath(field.path))
      return "Invalid JSONPath '" + field.path + "' in attribute '" + field.name + "' in index '" + schema.name + "'";
  return {};
}

}  // namespace

Catalog::Catalog(Services& services)
    : services_(services),
      section_(services.keyspace.section(kIndexesSection)),
      dictionaries_(services.keyspace.section(kDictionariesSection)),
      indexer_(std::make_unique<Indexer>(
          services.keyspace, indexes_,
          [this] { std::exchange(keeps_definitions_, false) ? EmptyAll(false) : DropAll(); },
          [this] { EmptyAll(true); })) {
  indexer_->Observe(true);
  LoopOf(services).AtEndOfTurn([this] { EndIteration(); });
  LoopOf(services).AddBackgroundWork([this] {
    if (indexes_.empty() && section_.changes() == section_changes_) return false;
    const bool busy = Refresh();
    for (const auto& [name, live] : indexes_)
      if (live->backfilling && Scan(*live)) return true;
    return busy;
  });
}

Catalog::~Catalog() = default;

void Catalog::EndIteration() {
  if (section_.changes() != section_changes_ || indexer_->has_noted_keys()) Refresh();
  // While a file loads, a FLUSHALL may follow definitions that have not been read yet.
  indexer_->Observe(has_definitions() || services_.server_state.is_loading());
}

bool Catalog::Refresh() {
  if (section_.changes() != section_changes_) ReadSection();
  if (!dictionaries_.items().empty()) indexer_->Observe(true);
  return indexer_->CatchUp();
}

std::shared_ptr<LiveIndex> Catalog::Find(std::string_view name) const {
  if (const auto found = indexes_.find(name); found != indexes_.end()) return found->second;
  for (const auto& [index_name, live] : indexes_)
    if (live->schema().aliases.contains(std::string(name))) return live;
  return nullptr;
}

std::string Catalog::Put(Schema schema, bool scan) {
  const std::string name = schema.name;
  if (std::string error = Install(std::move(schema), scan); !error.empty()) return error;
  WriteSection();
  if (LiveIndex& live = *indexes_.at(name); live.backfilling) {
    // The indexes of a file are always built whole, as its keys are loaded whole.
    if (live.scanned == 0 && !services_.server_state.is_loading()) live.scan_may_pause = true;
    Scan(live);
  }
  return {};
}

void Catalog::Drop(std::string_view name) {
  Remove(name);
  WriteSection();
}

bool Catalog::BringUpToDate(LiveIndex& live) {
  Refresh();
  if (live.backfilling) Scan(live);
  return indexer_->IsCurrent(live);
}

bool Catalog::Scan(LiveIndex& live) {
  // A small index may always be built. A large one leaves some memory for writes.
  constexpr int64_t kSmallScanBytes = 256 << 10;
  const size_t reserve = std::max<size_t>(1 << 20, services_.eviction.limit() / 100);
  live.scan_paused =
      live.scan_may_pause && live.scan_bytes > kSmallScanBytes && !services_.eviction.HasRoomFor(reserve);
  if (live.scan_paused) return false;
  const auto before = static_cast<int64_t>(services_.memory.Estimate());
  indexer_->Backfill(live);
  live.scan_bytes += static_cast<int64_t>(services_.memory.Estimate()) - before;
  return true;
}

std::string Catalog::Install(Schema schema, bool scan) {
  if (std::string error = CheckPaths(schema); !error.empty()) return error;
  if (const auto found = indexes_.find(schema.name);
      found != indexes_.end() && Extends(schema, found->second->schema())) {
    LiveIndex& live = *found->second;
    if (scan && (schema.fields.size() != live.schema().fields.size() || schema.synonyms != live.schema().synonyms))
      Indexer::StartBackfill(live);
    live.index.Extend(std::move(schema));
    return {};
  }
  decltype(LiveIndex::filter) filter;
  if (std::string error = CompileIndexFilter(schema, filter); !error.empty()) return error;
  Remove(schema.name);
  store::Keyspace& keyspace = services_.keyspace;
  const std::shared_ptr<LiveIndex> live = NewIndex(std::move(schema));
  live->filter = std::move(filter);
  if (scan && keyspace.db(0).size() + keyspace.hidden_slots().any() > 0) Indexer::StartBackfill(*live);
  indexes_[live->schema().name] = live;
  indexer_->Observe(true);
  return {};
}

std::shared_ptr<LiveIndex> Catalog::NewIndex(Schema schema) const {
  return {new LiveIndex(std::move(schema)), [&keyspace = services_.keyspace](LiveIndex* live) {
            keyspace.Discard(std::make_unique<DroppedIndex>(live));
          }};
}

// Each index is replaced, so that its documents are freed in the background.
void Catalog::EmptyAll(bool scan) {
  for (auto& [name, live] : indexes_) {
    std::shared_ptr<LiveIndex> empty = NewIndex(live->schema());
    empty->filter = live->filter;
    if (scan) Indexer::StartBackfill(*empty);
    StateOf(services_).cursors.CloseAllOf(name);
    live->dropped = true;
    live = std::move(empty);
  }
}

void Catalog::Remove(std::string_view name) {
  const auto found = indexes_.find(name);
  if (found == indexes_.end()) return;
  StateOf(services_).cursors.CloseAllOf(name);
  found->second->dropped = true;
  indexes_.erase(found);
}

void Catalog::DropAll() {
  while (!indexes_.empty()) Remove(indexes_.begin()->first);
  unusable_.clear();
  dictionaries_.Clear();
  WriteSection();
}

void Catalog::ReadSection() {
  std::set<std::string> names;
  unusable_.clear();
  for (const std::string& item : section_.items()) {
    Schema schema;
    std::string error = DecodeSchema(item, schema);
    const std::string name = schema.name;
    if (error.empty()) error = Install(std::move(schema), true);
    if (error.empty()) {
      names.insert(name);
    } else {
      log::Warning("The search index '{}' cannot be used: {}", name, error);
      unusable_.push_back(item);
    }
  }
  for (auto next = indexes_.begin(); next != indexes_.end();)
    if (const auto index = next++; !names.contains(index->first)) Remove(index->first);
  section_changes_ = section_.changes();
}

void Catalog::WriteSection() {
  section_.Clear();
  for (const std::string& item : unusable_) section_.Add(item);
  for (const auto& [name, live] : indexes_) section_.Add(EncodeSchema(live->schema()));
  section_changes_ = section_.changes();
}

Catalog& CatalogOf(Services& services) {
  Catalog& catalog = StateOf(services).catalog;
  catalog.Refresh();
  return catalog;
}

}  // namespace tessera::search
