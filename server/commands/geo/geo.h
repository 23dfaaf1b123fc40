// What the GEO commands share.
#pragma once

#include <optional>

#include "server/commands/geo/geohash.h"
#include "server/commands/sorted_sets/sorted_sets.h"

namespace tessera {

// Each reads an argument, or replies and returns false.
bool ReadPoint(CommandContext& ctx, std::string_view longitude, std::string_view latitude, GeoPoint& point);
// Metres per unit.
bool ReadUnit(CommandContext& ctx, std::string_view text, double& meters);

// A longitude and a latitude, as clients expect them.
void ReplyPoint(CommandContext& ctx, const GeoPoint& point);
void ReplyDistance(CommandContext& ctx, double distance);

inline constexpr ArgSpec kUnitChoice[] = {{.name = "m", .type = ArgType::kPureToken, .token = "M"},
                                          {.name = "km", .type = ArgType::kPureToken, .token = "KM"},
                                          {.name = "ft", .type = ArgType::kPureToken, .token = "FT"},
                                          {.name = "mi", .type = ArgType::kPureToken, .token = "MI"}};

}  // namespace tessera
