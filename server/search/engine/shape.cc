#include "server/search/engine/shape.h"

// Rescaling to integers adds to the compile time, and later versions of Boost have dropped it.
#define BOOST_GEOMETRY_NO_ROBUSTNESS
// A degenerate polygon must fail one request, and not end the process.
#define BOOST_GEOMETRY_ENABLE_ASSERT_HANDLER

#include <algorithm>
#include <boost/geometry/algorithms/correct.hpp>
#include <boost/geometry/algorithms/envelope.hpp>
#include <boost/geometry/algorithms/is_valid.hpp>
#include <boost/geometry/algorithms/relate.hpp>
#include <boost/geometry/geometries/geometries.hpp>
#include <boost/geometry/io/wkt/read.hpp>
#include <cmath>
#include <stdexcept>
#include <utility>

#include "protocol/args.h"
#include "server/search/engine/shape_cost.h"
#include "server/search/engine/text.h"

namespace boost::geometry {

void assertion_failed(const char* /*expression*/, const char* /*function*/, const char* /*file*/, long /*line*/) {
  throw std::domain_error("invalid geometry: Geometry is degenerate");
}

void assertion_failed_msg(const char* expression, const char* /*message*/, const char* function, const char* file,
                          long line) {
  assertion_failed(expression, function, file, line);
}

}  // namespace boost::geometry

namespace tessera::search {
namespace {

namespace bg = boost::geometry;

using FlatPoint = bg::model::point<double, 2, bg::cs::cartesian>;
using SpherePoint = bg::model::point<double, 2, bg::cs::spherical_equatorial<bg::degree>>;

template <typename Point>
Shape::Point FromBoost(const Point& point) {
  return {bg::get<0>(point) + 0.0, bg::get<1>(point) + 0.0};  // the sums turn -0 into 0
}

template <typename Point>
void SetRings(const bg::model::polygon<Point>& polygon, Shape& shape) {
  shape.rings.assign(1 + polygon.inners().size(), {});
  for (size_t i = 0; i < shape.rings.size(); ++i)
    for (const Point& point : i == 0 ? polygon.outer() : polygon.inners()[i - 1])
      shape.rings[i].push_back(FromBoost(point));
}

template <typename Point>
bg::model::polygon<Point> PolygonOf(const Shape& shape) {
  bg::model::polygon<Point> polygon;
  polygon.inners().resize(shape.rings.size() - 1);
  for (size_t i = 0; i < shape.rings.size(); ++i)
    for (const Shape::Point& point : shape.rings[i])
      (i == 0 ? polygon.outer() : polygon.inners()[i - 1]).emplace_back(point.x, point.y);
  return polygon;
}

// Closes and orients the rings, and finds the box.
template <typename Point>
std::string CompletePolygon(Shape& shape) {
  bg::model::polygon<Point> polygon = PolygonOf<Point>(shape);
  bg::correct(polygon);
  if (bg::validity_failure_type failure{}; !bg::is_valid(polygon, failure))
    return std::string("invalid geometry: ") + bg::validity_failure_type_message(failure);
  SetRings(polygon, shape);
  const auto box = bg::return_envelope<bg::model::box<Point>>(polygon);
  shape.box = {FromBoost(box.min_corner()), FromBoost(box.max_corner())};
  // An outline that spans all longitudes may enclose a pole, which Boost's box can leave out.
  if (shape.spherical && !(shape.box.max.x - shape.box.min.x < 359)) shape.box = {{-180, -90}, {180, 90}};
  if (!std::isfinite(shape.box.max.y - shape.box.min.y)) return "invalid geometry: Geometry is degenerate";
  return {};
}

// Boost reads a missing coordinate as 0. It also accepts points without commas between them, and a trailing comma.
bool LacksCoordinate(std::string_view text) {
  char opener = ')';
  size_t numbers = 0;
  bool in_number = false;
  for (const char c : text) {
    const bool is_delimiter = c == '(' || c == ',' || c == ')';
    const bool was_in_number = std::exchange(in_number, !is_delimiter && c != ' ');
    if (in_number && !was_in_number) ++numbers;
    if (!is_delimiter) continue;
    const bool ends_point = opener != ')' && c != '(', may_be_empty = opener == ',' && c == ')';
    if (ends_point && (numbers % 2 != 0 || (numbers == 0 && !may_be_empty))) return true;
    opener = c;
    numbers = 0;
  }
  return false;
}

std::string ReadShape(const std::string& text, Shape& shape) {
  // Products of coordinates must not overflow.
  const auto is_valid = [&shape](const Shape::Point& point) {
    return std::abs(point.x) <= (shape.spherical ? 360 : 1e100) && std::abs(point.y) <= (shape.spherical ? 90 : 1e100);
  };
  constexpr const char* kBadCoordinate = "invalid geometry: Geometry has point(s) with invalid coordinate(s)";
  if (protocol::EqualsIgnoreCase(std::string_view(text).substr(0, 3), "POI")) {
    FlatPoint point(NAN, NAN);
    bg::read_wkt(text, point);
    shape.box = {FromBoost(point), FromBoost(point)};
    return is_valid(shape.box.min) && !LacksCoordinate(text) ? "" : kBadCoordinate;
  }
  bg::model::polygon<FlatPoint> polygon;
  bg::read_wkt(text, polygon);
  if (LacksCoordinate(text)) return kBadCoordinate;
  SetRings(polygon, shape);
  for (const std::vector<Shape::Point>& ring : shape.rings)
    if (!std::ranges::all_of(ring, is_valid)) return kBadCoordinate;
  if (shape.points() > kShapePointsMax) return "A shape is limited to 10000 points";
  if (AreTooIntricate(shape, shape)) return std::string(kTooIntricate);
  return shape.spherical ? CompletePolygon<SpherePoint>(shape) : CompletePolygon<FlatPoint>(shape);
}

// `mask` is a DE-9IM pattern, so that one instance of Boost's algorithm serves all relations. `b` is a polygon.
template <typename Point>
bool MatchesMask(const Shape& a, const Shape& b, const char* mask) {
  if (a.is_point()) return bg::relate(Point(a.box.min.x, a.box.min.y), PolygonOf<Point>(b), bg::de9im::mask(mask));
  return bg::relate(PolygonOf<Point>(a), PolygonOf<Point>(b), bg::de9im::mask(mask));
}

}  // namespace

std::string ParseShape(std::string_view text, bool spherical, Shape& shape) {
  constexpr size_t kTextBytesMax = 1 << 20;
  if (text.size() > kTextBytesMax) return "A shape is limited to 1 MiB";
  shape = {.spherical = spherical};
  std::string plain(TrimSpaces(text));
  std::ranges::replace_if(plain, IsSpace, ' ');
  try {
    return ReadShape(plain, shape);
  } catch (const std::exception& error) {
    return std::string(std::string_view(error.what()).substr(0, 200));
  }
}

bool AreRelated(const Shape& a, ShapeRelation relation, const Shape& b) {
  if (relation == ShapeRelation::kContains) return AreRelated(b, ShapeRelation::kWithin, a);
  if (relation == ShapeRelation::kDisjoint) return !AreRelated(a, ShapeRelation::kIntersects, b);
  if (a.is_point() && b.is_point()) return a.box.min.x == b.box.min.x && a.box.min.y == b.box.min.y;
  if (b.is_point()) return relation == ShapeRelation::kIntersects && AreRelated(b, relation, a);
  try {
    const bool within = relation == ShapeRelation::kWithin;
    const char* mask = within ? "T*F**F***" : "FF*FF****";
    return (a.spherical ? MatchesMask<SpherePoint>(a, b, mask) : MatchesMask<FlatPoint>(a, b, mask)) == within;
  } catch (const std::exception&) {
    return false;
  }
}

}  // namespace tessera::search
