#include "server/types/vector_set/codec.h"

#include <algorithm>
#include <bit>
#include <optional>
#include <unordered_map>

namespace tessera::vector_set {
namespace {

constexpr uint64_t kHasProjection = 1, kHasAttributes = 2;

void SaveHeader(const VectorSet& set, ModulePayload& out) {
  out.AddUnsigned(set.dimensions());
  out.AddUnsigned(set.members.size());
  out.AddUnsigned(static_cast<uint64_t>(set.quantisation) | uint64_t{set.m} << 8);
  out.AddUnsigned((set.projection ? kHasProjection : 0) | (set.members.with_attributes() > 0 ? kHasAttributes : 0));
  if (!set.projection) return;
  out.AddUnsigned(set.projection.inputs());
  out.AddString(std::string(set.projection.bytes()));
}

void SaveMember(const VectorSet& set, Slot slot, ModulePayload& out) {
  const uint64_t size = set.members.size();
  const auto id_of = [&](Slot node) { return set.additions - size + 1 + (node + size - set.graph.entry()) % size; };
  const Member& member = set.members[slot];
  out.AddString(member.name);
  if (set.members.with_attributes() > 0) out.AddString(member.attributes ? *member.attributes : "");
  out.AddString(set.graph.VectorAt(slot));

  const vectors::Links& links = set.graph.links();
  const int level = links.Level(slot);
  uint64_t numbers = 3;
  for (int layer = 0; layer <= level; ++layer) numbers += 2 + links.Of(slot, layer).size();
  out.AddUnsigned(numbers);
  out.AddUnsigned(id_of(slot));
  out.AddUnsigned(level);
  for (int layer = 0; layer <= level; ++layer) {
    out.AddUnsigned(links.Of(slot, layer).size());
    out.AddUnsigned(layer == 0 ? 2 * set.m : set.m);
    for (const Slot other : links.Of(slot, layer)) out.AddUnsigned(id_of(other));
  }
  out.AddUnsigned(std::bit_cast<uint32_t>(member.length) | uint64_t{std::bit_cast<uint32_t>(member.range)} << 32);
}

// Links name nodes by id, so they can be restored only after all members were read.
class MemberLoader {
 public:
  MemberLoader(VectorSet& set, bool with_attributes) : set_(set), with_attributes_(with_attributes) {}

  bool LoadMember(ModulePayload& payload) {
    Member member{.name = payload.TakeString()};
    if (with_attributes_)
      if (std::string text = payload.TakeString(); !text.empty()) member.attributes = CopyOnWrite(std::move(text));
    const std::string vector = payload.TakeString();
    const uint64_t numbers = payload.TakeUnsigned(), items_before = payload.size();
    const uint64_t id = payload.TakeUnsigned(), shape = payload.TakeUnsigned();
    const uint64_t level = shape & 0xffffff, layout = shape >> 24;
    if (id > kMaxAdditions || level > vectors::Graph::kMaxLevel || layout > 1) return false;
    for (uint64_t layer = 0; layer <= level; ++layer) {
      const uint64_t count = payload.TakeUnsigned();
      if (count > payload.TakeUnsigned() || count > payload.size()) return false;
      links_.push_back(count);
      for (uint64_t i = 0; i < count; ++i) links_.push_back(payload.TakeUnsigned());
      if (layout == 1) payload.TakeUnsigned();
    }
    const uint64_t floats = payload.TakeUnsigned();
    member.length = std::bit_cast<float>(static_cast<uint32_t>(floats));
    // Redis leaves the range of other vectors uninitialised.
    if (set_.quantisation == Quantisation::kInt8)
      member.range = std::bit_cast<float>(static_cast<uint32_t>(floats >> 32));
    if (!payload.ok() || items_before - payload.size() != numbers) return false;
    if (vector.size() != set_.graph.space().vector_bytes() || set_.members.Find(member.name)) return false;

    const Slot slot = set_.members.size();
    if (!slots_.emplace(id, slot).second) return false;
    if (id < lowest_id_) lowest_id_ = id, entry_ = slot;
    set_.additions = std::max({set_.additions, id, uint64_t{slot} + 1});
    set_.graph.RestoreNode(set_.ToPoint(vector, member), static_cast<int>(level));
    set_.members.Add(std::move(member));
    return true;
  }

  bool RestoreLinks() {
    auto next = links_.begin();
    std::vector<Slot> neighbours;
    for (Slot slot = 0; slot < set_.graph.size(); ++slot) {
      for (int layer = 0; layer <= set_.graph.links().Level(slot); ++layer) {
        neighbours.resize(*next++);
        for (Slot& neighbour : neighbours) {
          const auto found = slots_.find(*next++);
          if (found == slots_.end()) return false;
          neighbour = found->second;
        }
        set_.graph.RestoreLinks(slot, layer, neighbours);
      }
    }
    set_.graph.FinishRestoring(entry_);
    return true;
  }

 private:
  VectorSet& set_;
  bool with_attributes_;
  std::unordered_map<uint64_t, Slot> slots_;  // by id
  std::vector<uint64_t> links_;               // for each node and layer: a count, and that many ids
  uint64_t lowest_id_ = UINT64_MAX;
  Slot entry_ = 0;
};

bool IsDimension(uint64_t count) { return count >= 1 && count <= vectors::Space::kMaxDimensions; }

}  // namespace

ModuleValue::SaveSteps Value::Save() const {
  return [this, slot = Slot{0}](ModulePayload& out) mutable {
    if (slot == 0) SaveHeader(set, out);
    SaveMember(set, slot, out);
    return ++slot < set.members.size();
  };
}

std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int /*version*/) {
  const uint64_t dimensions = payload.TakeUnsigned(), count = payload.TakeUnsigned();
  const uint64_t settings = payload.TakeUnsigned(), flags = payload.TakeUnsigned();
  const uint64_t quantisation = settings & 0xff, m = settings >> 8;
  if (!IsDimension(dimensions) || count == 0 || count > payload.size() || quantisation > 2 || m < kMinM || m > kMaxM ||
      flags > (kHasProjection | kHasAttributes))
    return nullptr;
  Projection projection;
  if ((flags & kHasProjection) != 0) {
    const uint64_t inputs = payload.TakeUnsigned();
    const std::string matrix = payload.TakeString();
    if (!IsDimension(inputs) || matrix.size() != inputs * dimensions * sizeof(float)) return nullptr;
    projection = Projection(inputs, FloatsOf(matrix));
  }
  VectorSet set(dimensions, static_cast<Quantisation>(quantisation), static_cast<uint32_t>(m), std::move(projection));
  MemberLoader loader(set, (flags & kHasAttributes) != 0);
  for (uint64_t i = 0; i < count; ++i)
    if (!loader.LoadMember(payload)) return nullptr;
  return loader.RestoreLinks() ? std::make_unique<Value>(std::move(set)) : nullptr;
}

}  // namespace tessera::vector_set
