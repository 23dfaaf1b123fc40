// Points on the earth, as GEO fields and queries give them.
#pragma once

#include <optional>
#include <string_view>

namespace tessera::search {

struct GeoPoint {
  double longitude = 0, latitude = 0;
  bool valid() const;
};

// "longitude,latitude", or the same with a space.
std::optional<GeoPoint> ParseGeoPoint(std::string_view text);
// For m, km, mi and ft in any case; 0 otherwise.
double MetersPerUnit(std::string_view unit);
double MetersBetween(GeoPoint a, GeoPoint b);
double DegreesOfLatitude(double meters);

}  // namespace tessera::search
