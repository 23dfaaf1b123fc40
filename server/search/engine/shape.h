// The points and polygons of GEOSHAPE fields. Only shape.cc includes Boost.Geometry, which is slow to compile.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tessera::search {

// Checking and comparing polygons cannot pause. See also shape_cost.h.
inline constexpr size_t kShapePointsMax = 10'000;

struct Shape {
  struct Point {
    double x = 0, y = 0;  // on the sphere, the longitude and the latitude in degrees
  };
  // On the sphere, `max.x` exceeds 180 if the shape crosses the date line.
  struct Box {
    Point min, max;
  };

  bool is_point() const { return rings.empty(); }
  size_t points() const {
    size_t count = 0;
    for (const std::vector<Point>& ring : rings) count += ring.size();
    return count;
  }

  bool spherical = false;
  Box box;
  std::vector<std::vector<Point>> rings;  // the outline, then the holes; all are closed
};

enum class ShapeRelation : uint8_t { kWithin, kContains, kIntersects, kDisjoint };
inline constexpr std::string_view kShapeRelationNames[] = {"WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"};

// Reads a POINT or a POLYGON in well-known text.
std::string ParseShape(std::string_view text, bool spherical, Shape& shape);
// Whether `a` is within `b`, contains it, and so on. Both have the same coordinate system.
bool AreRelated(const Shape& a, ShapeRelation relation, const Shape& b);

}  // namespace tessera::search
