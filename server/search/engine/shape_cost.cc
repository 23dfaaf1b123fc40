#include "server/search/engine/shape_cost.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "server/base/sphere.h"

namespace tessera::search {
namespace {

// In three dimensions, the date line and the poles are no special cases.
using Position = std::array<double, 3>;

Position PositionOf(Shape::Point point, bool spherical) {
  if (!spherical) return {point.x, point.y, 0};
  const double longitude = Radians(point.x), latitude = Radians(point.y);
  return {std::sin(latitude), std::cos(latitude) * std::cos(longitude), std::cos(latitude) * std::sin(longitude)};
}

struct EdgeBox {
  Position min, max;
  bool of_first_shape;
};

void AddEdgeBoxes(const Shape& shape, bool first, std::vector<EdgeBox>& boxes) {
  for (const std::vector<Shape::Point>& ring : shape.rings) {
    for (size_t i = 1; i < ring.size(); ++i) {
      const Position from = PositionOf(ring[i - 1], shape.spherical), to = PositionOf(ring[i], shape.spherical);
      const double chord = std::hypot(from[0] - to[0], from[1] - to[1], from[2] - to[2]);
      const double bulge = shape.spherical ? chord * chord / 4 : 0;
      EdgeBox& box = boxes.emplace_back(EdgeBox{.of_first_shape = first});
      for (size_t axis = 0; axis < from.size(); ++axis) {
        box.min[axis] = std::min(from[axis], to[axis]) - bulge;
        box.max[axis] = std::max(from[axis], to[axis]) + bulge;
      }
    }
  }
}

}  // namespace

bool AreTooIntricate(const Shape& a, const Shape& b) {
  constexpr size_t kClosePairsMax = 200'000;
  if (a.points() * b.points() <= kClosePairsMax) return false;
  std::vector<EdgeBox> boxes;
  AddEdgeBoxes(a, true, boxes);
  if (&a != &b) AddEdgeBoxes(b, false, boxes);
  std::sort(boxes.begin(), boxes.end(), [](const EdgeBox& x, const EdgeBox& y) { return x.min[0] < y.min[0]; });
  size_t pairs = 0;
  for (auto x = boxes.begin(); x != boxes.end() && pairs <= kClosePairsMax; ++x) {
    for (auto y = x + 1; y != boxes.end() && y->min[0] <= x->max[0]; ++y) {
      const auto overlap = [&](size_t axis) { return x->min[axis] <= y->max[axis] && y->min[axis] <= x->max[axis]; };
      if ((&a == &b || x->of_first_shape != y->of_first_shape) && overlap(1) && overlap(2)) ++pairs;
    }
  }
  return pairs > kClosePairsMax;
}

}  // namespace tessera::search
