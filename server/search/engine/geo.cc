#include "server/search/engine/geo.h"

#include <algorithm>
#include <cmath>
#include <numbers>

#include "protocol/number.h"
#include "server/search/engine/text.h"

namespace tessera::search {
namespace {

constexpr double kEarthRadiusMeters = 6372797.560856;  // as GEODIST has it
constexpr double kRadiansPerDegree = std::numbers::pi / 180;

}  // namespace

bool GeoPoint::valid() const { return std::abs(longitude) <= 180 && std::abs(latitude) <= 85.05112878; }

std::optional<GeoPoint> ParseGeoPoint(std::string_view text) {
  text = TrimSpaces(text);
  const size_t split = text.find(text.find(',') == std::string_view::npos ? ' ' : ',');
  if (split == std::string_view::npos) return std::nullopt;
  const auto longitude = protocol::ParseDouble(TrimSpaces(text.substr(0, split)));
  const auto latitude = protocol::ParseDouble(TrimSpaces(text.substr(split + 1)));
  if (!longitude || !latitude) return std::nullopt;
  const GeoPoint point{*longitude, *latitude};
  return point.valid() ? std::optional(point) : std::nullopt;
}

double MetersPerUnit(std::string_view unit) {
  const std::string name = FoldCase(unit);
  return name == "m" ? 1 : name == "km" ? 1000 : name == "mi" ? 1609.34 : name == "ft" ? 0.3048 : 0;
}

double MetersBetween(GeoPoint a, GeoPoint b) {
  const double u = std::sin((b.latitude - a.latitude) * kRadiansPerDegree / 2);
  const double v = std::sin((b.longitude - a.longitude) * kRadiansPerDegree / 2);
  const double h = u * u + std::cos(a.latitude * kRadiansPerDegree) * std::cos(b.latitude * kRadiansPerDegree) * v * v;
  return 2 * kEarthRadiusMeters * std::asin(std::sqrt(std::min(h, 1.0)));
}

double DegreesOfLatitude(double meters) { return meters / kEarthRadiusMeters / kRadiansPerDegree; }

}  // namespace tessera::search
