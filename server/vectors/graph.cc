#include "server/vectors/graph.h"

#include <algorithm>
#include <cassert>
#include <numeric>
#include <tuple>

#include "server/vectors/walk.h"

namespace tessera::vectors {
namespace {

std::optional<GraphOptions> Clamped(std::optional<GraphOptions> options) {
  if (options) options->m = std::clamp<uint32_t>(options->m, 2, Graph::kMaxM);
  return options;
}

}  // namespace

Graph::Graph(const Space& space, std::optional<GraphOptions> options)
    : space_(space), options_(Clamped(options)), points_(space.point_bytes()), links_(options_ ? options_->m : 0) {}

// Each layer holds 1/m of the nodes of the layer below. The mixing function is that of SplitMix64.
int Graph::LevelFor(uint64_t seed) const {
  seed += 0x9e3779b97f4a7c15;
  seed = (seed ^ seed >> 30) * 0xbf58476d1ce4e5b9;
  seed = (seed ^ seed >> 27) * 0x94d049bb133111eb;
  seed ^= seed >> 31;
  int level = 0;
  for (uint64_t limit = UINT64_MAX / options_->m; seed < limit && level < kMaxLevel; limit /= options_->m) ++level;
  return level;
}

void Graph::Append(const Point& point) {
  assert(point.size() == space_.point_bytes());
  point.copy(points_.Append(), space_.point_bytes());
}

void Graph::RestoreNode(const Point& point, int level) {
  Append(point);
  if (options_) links_.AddNode(level);
}

void Graph::FinishRestoring(Slot entry) {
  const std::vector<Slot> isolated = links_.DropInvalid();
  entry_ = entry;
  for (Slot slot = 0; slot < size(); ++slot)
    if (links_.Level(slot) > links_.Level(entry_)) entry_ = slot;
  for (const Slot slot : isolated) LinkIfIsolated(slot);
}

bool Graph::LinkIfIsolated(Slot slot) {
  if (!links_.Of(slot, 0).empty() || linked() == 1) return false;
  const Slot start = slot == entry_ ? (slot + 1) % linked() : entry_;
  Walk walk(*this, points_[slot], false);
  Attach(slot, 0, walk.Explore({Estimate(slot, start), start}, 0, {.ef = options_->ef_construction}));
  return true;
}

void Graph::SetLinks(Links links, Slot entry) {
  links_ = std::move(links);
  entry_ = entry;
}

void Graph::Add(const Point& point, uint64_t seed, std::optional<uint32_t> ef_construction) {
  Append(point);
  if (options_) LinkNext(seed, ef_construction);
}

void Graph::LinkNext(uint64_t seed, std::optional<uint32_t> ef_construction) {
  assert(unlinked() > 0);
  LinkNextTo(FindCandidates(linked(), LevelFor(seed), ConstructionWidth(ef_construction)));
}

size_t Graph::ConstructionWidth(std::optional<uint32_t> ef_construction) const {
  return std::max(ef_construction.value_or(options_->ef_construction), options_->m);
}

Graph::Candidates Graph::FindCandidates(Slot slot, int level, size_t width) const {
  Candidates candidates(static_cast<size_t>(level) + 1);
  if (linked() == 0) return candidates;
  Walk walk(*this, points_[slot], false);
  Neighbour start = walk.DescendTo(level);
  for (int layer = std::min(level, links_.Level(entry_)); layer >= 0; --layer) {
    candidates[layer] = walk.Explore(start, layer, {.ef = width});
    start = candidates[layer].front();
  }
  return candidates;
}

void Graph::LinkNextTo(const Candidates& candidates) {
  const Slot slot = linked();
  const int level = static_cast<int>(candidates.size()) - 1;
  links_.AddNode(level);
  for (int layer = level; layer >= 0; --layer)
    if (!candidates[layer].empty()) Attach(slot, layer, candidates[layer]);
  if (slot == 0 || level > links_.Level(entry_)) entry_ = slot;
}

// Whether a search reaches the candidate through one of the nearer nodes anyway. Without the test for three equal
// distances, copies of one vector would link only to each other.
bool Graph::IsCovered(const Neighbour& candidate, std::span<const Neighbour> nearer) const {
  return std::ranges::any_of(nearer, [&](const Neighbour& other) {
    const double between = Estimate(candidate.slot, other.slot);
    return between < candidate.distance || (between == candidate.distance && between == other.distance);
  });
}

// Links a node that has no links in this layer to some of the candidates, which come nearest first.
void Graph::Attach(Slot slot, int layer, std::span<const Neighbour> candidates) {
  const size_t wanted = options_->m, least = options_->m / 2;
  std::vector<Neighbour> chosen, covered;
  for (const Neighbour& candidate : candidates) {
    if (chosen.size() == wanted) break;
    if (IsCovered(candidate, chosen) || !TryConnect(slot, candidate, layer)) {
      covered.push_back(candidate);
    } else {
      chosen.push_back(candidate);
    }
  }
  for (const Neighbour& candidate : covered) {
    if (links_.Of(slot, layer).size() >= least) break;
    if (links_.HasRoom(candidate.slot, layer)) links_.Connect(slot, candidate.slot, layer);
  }
  if (!links_.Of(slot, layer).empty()) return;

  // All candidates are full. The node takes the middle of an existing link, which disconnects nothing.
  assert(!candidates.empty() && !links_.Of(candidates.front().slot, layer).empty());
  const Slot near = candidates.front().slot, far = links_.Of(near, layer).back();
  links_.Disconnect(near, far, layer);
  links_.Connect(slot, near, layer);
  links_.Connect(slot, far, layer);
}

// If `other` is full, it gives up its farthest covered link, or else its farthest. That may be the new link.
bool Graph::TryConnect(Slot slot, const Neighbour& other, int layer) {
  if (!links_.HasRoom(other.slot, layer)) {
    std::vector<Neighbour> links = {{other.distance, slot}};
    links.reserve(links_.Capacity(layer) + 1);
    for (const Slot linked : links_.Of(other.slot, layer)) links.push_back({Estimate(other.slot, linked), linked});
    std::sort(links.begin(), links.end());

    std::optional<Slot> dropped;
    for (size_t i = links.size() - 1; i > 0; --i) {
      // A node with few links needs all of them to be found.
      if (links[i].slot != slot && links_.Of(links[i].slot, layer).size() <= std::max<size_t>(options_->m / 4, 1))
        continue;
      const bool covered = IsCovered(links[i], std::span(links).first(i));
      if (covered || !dropped) dropped = links[i].slot;
      if (covered) break;
    }
    if (!dropped || *dropped == slot) return false;
    links_.Disconnect(other.slot, *dropped, layer);
  }
  links_.Connect(slot, other.slot, layer);
  return true;
}

void Graph::Remove(Slot slot) {
  assert(slot < size() && (slot >= linked() || unlinked() == 0));
  if (slot < linked()) Unlink(slot);
  points_.Remove(slot);
}

void Graph::Unlink(Slot slot) {
  if (slot == entry_) entry_ = NextEntry();
  for (int layer = links_.Level(slot); layer >= 0; --layer) {
    const auto neighbours = links_.Of(slot, layer);
    const std::vector<Slot> orphans(neighbours.begin(), neighbours.end());
    for (const Slot orphan : orphans) links_.Disconnect(slot, orphan, layer);
    Reconnect(orphans, layer);
  }
  links_.RemoveNode(slot);
  if (entry_ == linked()) entry_ = slot;
}

Slot Graph::NextEntry() const {
  if (const auto peers = links_.Of(entry_, links_.Level(entry_)); !peers.empty()) return peers.front();
  // The entry was alone in its layer. This happens about log(n) times while n nodes are removed at random.
  Slot best = entry_ == 0 ? linked() - 1 : 0;
  for (Slot slot = 0; slot < linked(); ++slot)
    if (slot != entry_ && links_.Level(slot) > links_.Level(best)) best = slot;
  return best;
}

// The orphans have each lost their link to one node. The shortest links that join them again come first, as in
// Kruskal's algorithm, so that paths through that node are replaced. The remaining orphans are then linked in pairs.
void Graph::Reconnect(std::span<const Slot> orphans, int layer) {
  constexpr size_t kMaxPartners = 64;  // bounds the work for a large m
  std::vector<size_t> group(orphans.size());
  std::iota(group.begin(), group.end(), size_t{0});
  const auto root = [&group](size_t i) {
    while (group[i] != i) i = group[i] = group[group[i]];
    return i;
  };
  std::vector<std::tuple<double, size_t, size_t>> pairs;
  for (size_t a = 0; a < orphans.size(); ++a) {
    for (size_t b = a + 1; b < std::min(orphans.size(), a + kMaxPartners); ++b) {
      if (links_.Has(orphans[a], orphans[b], layer)) {
        const size_t joined = root(b);
        group[root(a)] = joined;
      } else {
        pairs.emplace_back(Estimate(orphans[a], orphans[b]), a, b);
      }
    }
  }
  std::ranges::sort(pairs);

  std::vector<bool> served(orphans.size());
  for (const bool joining : {true, false}) {
    for (const auto& [distance, a, b] : pairs) {
      const size_t root_a = root(a), root_b = root(b);
      if (joining ? root_a == root_b : served[a] || served[b]) continue;
      if (!links_.HasRoom(orphans[a], layer) || !links_.HasRoom(orphans[b], layer)) continue;
      links_.Connect(orphans[a], orphans[b], layer);
      group[root_a] = root_b;
      served[a] = served[b] = true;
    }
  }
}

Found Graph::Find(std::string_view point, const Search& search) const {
  if (size() == 0 || search.k == 0 || search.ef == 0) return {};
  assert(point.size() == space_.point_bytes());
  Walk walk(*this, point.data(), search);
  const bool ended = walk.Continue(search);
  std::vector<Neighbour> found = walk.TakeKept();
  for (Neighbour& node : found) node.distance = walk.ExactDistance(node);
  std::sort(found.begin(), found.end());
  while (!found.empty() && (found.size() > search.k || found.back().distance > search.radius)) found.pop_back();
  return {std::move(found), !ended, walk.distances()};
}

}  // namespace tessera::vectors
