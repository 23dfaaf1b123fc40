#include "server/tools/copy/drift.h"

#include "server/tools/copy/fingerprint.h"
#include "server/types/t_digest/digest.h"
#include "server/types/top_k/sketch.h"
#include "server/types/vector_set/codec.h"

namespace tessera::tools {
namespace {

// A number that is rounded the other way moves a quantised vector by at most 1/127 of its length.
bool AreClose(const std::vector<float>& one, const std::vector<float>& other) {
  constexpr double kTolerance = 0.02;
  double squared_length = 0, squared_distance = 0;
  for (size_t i = 0; i < one.size(); ++i) {
    const double number = one[i], difference = number - other[i];
    squared_length += number * number;
    squared_distance += difference * difference;
  }
  return !(squared_distance > kTolerance * kTolerance * squared_length);  // a vector may hold NaN
}

std::string_view AttributesOf(const vector_set::Member& member) {
  return member.attributes ? *member.attributes : std::string_view();
}

bool AreClose(const vector_set::Value& one, const vector_set::Value& other) {
  const vector_set::VectorSet &a = one.set, &b = other.set;
  if (a.dimensions() != b.dimensions() || a.quantisation != b.quantisation || a.m != b.m ||
      a.projection.inputs() != b.projection.inputs() || a.members.size() != b.members.size())
    return false;
  for (vector_set::Slot slot = 0; slot < a.members.size(); ++slot) {
    const auto found = b.members.Find(a.members[slot].name);
    if (!found || AttributesOf(a.members[slot]) != AttributesOf(b.members[*found]) ||
        !AreClose(a.VectorAt(slot), b.VectorAt(*found)))
      return false;
  }
  return true;
}

bool AreClose(const top_k::Sketch& one, const top_k::Sketch& other) {
  const top_k::Shape &a = one.shape(), &b = other.shape();
  return a.k == b.k && a.width == b.width && a.depth == b.depth && a.decay == b.decay;
}

bool AreClose(const t_digest::Digest& a, const t_digest::Digest& b) {
  return a.compression() == b.compression() && a.weight() == b.weight() && a.min() == b.min() && a.max() == b.max();
}

template <typename Type>
bool AreCloseAs(const store::Object& one, const store::Object& other) {
  return one.type_name() == Type::Descriptor().name && other.type_name() == one.type_name() &&
         AreClose(static_cast<const Type&>(one), static_cast<const Type&>(other));
}

}  // namespace

bool HasOnlyDrifted(std::string_view payload, std::string_view other, bool across_vendors,
                    const config::Config& config) {
  const std::optional<BuiltValue> a = ValueIn(payload, config);
  if (!a || a->object == nullptr || a->object->type() != store::Type::kModule) return false;
  const std::optional<BuiltValue> b = ValueIn(other, config);
  if (!b || b->object == nullptr) return false;
  return AreCloseAs<vector_set::Value>(*a->object, *b->object) ||
         (across_vendors &&
          (AreCloseAs<top_k::Sketch>(*a->object, *b->object) || AreCloseAs<t_digest::Digest>(*a->object, *b->object)));
}

}  // namespace tessera::tools
