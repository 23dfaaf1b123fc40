// Distances on the earth as a sphere, with Redis's radius. GEODIST and search reply with these numbers, so the order of
// the operations must not change: it decides the last digit.
#pragma once

#include <cmath>
#include <numbers>

namespace tessera {

inline constexpr double kEarthRadiusMeters = 6372797.560856;

constexpr double Radians(double degrees) { return degrees * (std::numbers::pi / 180); }
constexpr double Degrees(double radians) { return radians / (std::numbers::pi / 180); }

// The haversine of the angle between two points. The differences are in radians. Rounding may take it just above 1.
inline double Haversine(double latitude_difference, double longitude_difference, double cos_latitude_a,
                        double cos_latitude_b) {
  const double u = std::sin(latitude_difference / 2), v = std::sin(longitude_difference / 2);
  return u * u + cos_latitude_a * cos_latitude_b * v * v;
}

inline double MetersOfHaversine(double haversine) { return 2 * kEarthRadiusMeters * std::asin(std::sqrt(haversine)); }

}  // namespace tessera
