#include "server/search/engine/shape_terms.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

#include "server/base/struct_bytes.h"
#include "server/search/engine/shape_cost.h"

namespace tessera::search {
namespace {

constexpr int kLowestHeightClass = -32;
constexpr size_t kBandKeyBytes = 10;

// Bytes that sort as the pair of numbers does.
std::string BandKey(int height_class, double y) {
  const int rank = height_class - kLowestHeightClass;
  std::string key = {static_cast<char>(rank >> 8), static_cast<char>(rank)};
  const auto bits = std::bit_cast<uint64_t>(y + 0.0);
  const uint64_t ordered = y < 0 ? ~bits : bits | uint64_t{1} << 63;
  for (int shift = 56; shift >= 0; shift -= 8) key += static_cast<char>(ordered >> shift);
  return key;
}

int HeightClassOf(const Shape::Box& box) {
  const double height = box.max.y - box.min.y;
  return height > 0 ? std::max(std::ilogb(height) + 1, kLowestHeightClass) : kLowestHeightClass;
}

bool BoxesTouch(const Shape& a, const Shape& b) {
  const auto overlap = [&](double turn) {
    return a.box.min.x + turn <= b.box.max.x && b.box.min.x <= a.box.max.x + turn;
  };
  return a.box.min.y <= b.box.max.y && b.box.min.y <= a.box.max.y &&
         (overlap(0) || (a.spherical && (overlap(360) || overlap(-360))));
}

}  // namespace

std::string ShapeTerm(uint16_t field, const Shape& shape) {
  std::string term = FieldTerm('g', field) + BandKey(HeightClassOf(shape.box), shape.box.min.y);
  AppendStruct(shape.box, term);
  for (const std::vector<Shape::Point>& ring : shape.rings) {
    AppendStruct(static_cast<uint32_t>(ring.size()), term);
    for (const Shape::Point& point : ring) AppendStruct(point, term);
  }
  return term;
}

bool ShapeScan::Skips(std::string_view term) {
  if (relation_ == ShapeRelation::kDisjoint) return false;
  term.remove_prefix(kBandKeyBytes);
  const auto box = TakeStruct<Shape::Box>(term);
  const int height_class = HeightClassOf(box);
  const double lowest = query_.box.min.y - std::ldexp(1.0, height_class);
  if (box.min.y >= lowest && box.min.y <= query_.box.max.y) return false;
  next_ = box.min.y < lowest ? BandKey(height_class, lowest) : BandKey(height_class + 1, -HUGE_VAL);
  return true;
}

bool ShapeScan::Step(const Dictionary& dictionary, const Pause& pause, const std::function<void(TermId)>& found) {
  Pacer pacer(pause, 64);
  bool paused = false;
  for (bool skipped = true; std::exchange(skipped, false);) {
    dictionary.ForEach(FieldTerm('g', field_), std::string(next_), [&](std::string_view term, TermId id) {
      skipped = Skips(term);
      if (skipped) return false;
      std::string_view bytes = term.substr(kBandKeyBytes);
      Shape shape = {.spherical = query_.spherical, .box = TakeStruct<Shape::Box>(bytes)};
      const bool near = BoxesTouch(shape, query_);
      while (near && !bytes.empty())
        for (Shape::Point& point : shape.rings.emplace_back(TakeStruct<uint32_t>(bytes)))
          point = TakeStruct<Shape::Point>(bytes);
      if (AreTooIntricate(shape, query_)) budget_.Fail(kTooIntricate);
      if (budget_.exceeded()) return false;
      if (near ? AreRelated(shape, relation_, query_) : relation_ == ShapeRelation::kDisjoint) found(id);
      paused = near ? pause() : pacer.ShouldPause();
      if (paused) next_.assign(term).push_back('\0');
      return !paused;
    });
  }
  return !paused;
}

}  // namespace tessera::search
