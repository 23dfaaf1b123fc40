#include "server/search/engine/geo.h"

#include <algorithm>
#include <cmath>

#include "protocol/number.h"
#include "server/base/sphere.h"
#include "server/search/engine/text.h"

namespace tessera::search {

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
  const double haversine = Haversine(Radians(b.latitude - a.latitude), Radians(b.longitude - a.longitude),
                                     std::cos(Radians(a.latitude)), std::cos(Radians(b.latitude)));
  return MetersOfHaversine(std::min(haversine, 1.0));
}

double DegreesOfLatitude(double meters) { return Degrees(meters / kEarthRadiusMeters); }

}  // namespace tessera::search
