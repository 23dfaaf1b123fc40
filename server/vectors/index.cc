#include "server/vectors/index.h"

#include <algorithm>

#include "server/vectors/batch.h"
#include "server/vectors/lookup.h"

namespace tessera::vectors {
namespace {

uint32_t HashOfLabel(Label label) {
  label *= 0x9e3779b97f4a7c15;
  return static_cast<uint32_t>((label ^ label >> 32) * 0xbf58476d1ce4e5b9 >> 32);
}

Matches RunToEnd(Lookup lookup) {
  lookup.Step([] { return false; });
  return lookup.matches();
}

}  // namespace

Index::Index(const Space& space, std::optional<GraphOptions> hnsw) : graph_(space, hnsw) {}

size_t Index::MemoryBytes() const {
  constexpr size_t kSetNodeBytes = 48;
  return graph_.MemoryBytes() + labels_.MemoryBytes() + first_slots_.MemoryBytes() +
         (further_slots_.size() + retired_.size()) * kSetNodeBytes;
}

std::optional<Slot> Index::FirstSlotOf(Label label) const {
  return first_slots_.Find(HashOfLabel(label), [&](Slot slot) { return labels_[slot] == label; });
}

template <typename Visit>
void Index::ForEachSlot(Label label, const Visit& visit) const {
  if (const std::optional<Slot> first = FirstSlotOf(label)) visit(*first);
  for (auto it = further_slots_.lower_bound({label, 0}); it != further_slots_.end() && it->first == label; ++it)
    visit(it->second);
}

Label Index::Unlist(Slot slot) {
  const Label label = labels_[slot];
  if (label == Labels::kRetired)
    retired_.erase(slot);
  else if (further_slots_.erase({label, slot}) == 0)
    first_slots_.Erase(HashOfLabel(label), slot);
  return label;
}

void Index::List(Slot slot, Label label) {
  labels_.Set(slot, label);
  if (label == Labels::kRetired)
    retired_.insert(slot);
  else if (FirstSlotOf(label))
    further_slots_.emplace(label, slot);
  else
    first_slots_.Insert(HashOfLabel(label), slot);
}

void Index::Swap(Slot a, Slot b) {
  if (a == b) return;
  const Label of_a = Unlist(a), of_b = Unlist(b);
  graph_.SwapPoints(a, b);
  labels_.Swap(a, b);
  List(a, of_b);
  List(b, of_a);
}

std::vector<uint64_t> Index::FingerprintsOf(Label label) const {
  std::vector<uint64_t> fingerprints;
  ForEachSlot(label, [&](Slot slot) { fingerprints.push_back(labels_.FingerprintAt(slot)); });
  return fingerprints;
}

void Index::Append(Label label, std::string_view vector, uint64_t fingerprint) {
  graph_.Append(space().ToPoint(vector));
  labels_.Append(fingerprint);
  List(graph_.size() - 1, label);
}

void Index::Relabel(Label from, Label to) {
  std::vector<Slot> slots;
  ForEachSlot(from, [&slots](Slot slot) { slots.push_back(slot); });
  for (const Slot slot : slots) {
    Unlist(slot);
    List(slot, to);
  }
}

void Index::FreeOne() {
  Slot slot = *retired_.rbegin();
  if (slot < graph_.linked()) {
    graph_.Unlink(slot);
    Swap(slot, graph_.linked());
    slot = graph_.linked();
  }
  const Slot last = graph_.size() - 1;
  Swap(slot, last);
  Unlist(last);
  graph_.Remove(last);
  labels_.RemoveLast();
}

std::shared_ptr<Graph::Batch> Index::BeginBatch(size_t count) const {
  std::vector<uint64_t> seeds;
  for (Slot slot = graph_.linked(); seeds.size() < count; ++slot) seeds.push_back(SeedAt(slot));
  return std::make_shared<Graph::Batch>(graph_, seeds);
}

void Index::EndBatch(Graph::Batch& batch) { batch.ApplyTo(graph_); }

void Index::Settle() {
  while (retired() > 0) FreeOne();
  while (unlinked() > 0) LinkOne();
}

Matches Index::Nearest(std::string_view query, size_t k, const QueryOptions& options) const {
  return RunToEnd({*this, query, Lookup::Nearest{k}, options});
}

Matches Index::Within(std::string_view query, double radius, const QueryOptions& options) const {
  return RunToEnd({*this, query, Lookup::Within{radius}, options});
}

Matches Index::NearestAmong(std::string_view query, size_t k, std::span<const Label> labels) const {
  const Point point = space().ToPoint(query);
  Matches matches;
  for (const Label label : labels)
    if (const auto distance = DistanceTo(point, label)) matches.push_back({label, *distance});
  const auto middle = matches.begin() + static_cast<ptrdiff_t>(std::min(k, matches.size()));
  std::partial_sort(matches.begin(), middle, matches.end());
  matches.erase(middle, matches.end());
  return matches;
}

std::optional<double> Index::Distance(std::string_view query, Label label) const {
  return DistanceTo(space().ToPoint(query), label);
}

std::optional<double> Index::DistanceTo(const Point& query, Label label) const {
  std::optional<double> nearest;
  ForEachSlot(label, [&](Slot slot) {
    const double distance = space().Distance(query.data(), graph_.PointAt(slot).data());
    if (!nearest || distance < *nearest) nearest = distance;
  });
  return nearest;
}

}  // namespace tessera::vectors
