// Compares a fleet with its declared shape, without any help from the planner.
#pragma once

#include <string>

#include "tests/sim/shape/fleet.h"

namespace tessera::sim {

// Empty if the running nodes form one cluster of this shape, and all of them report that the plan is done.
std::string DifferenceFromShape(const Fleet& fleet, shape::Shape wanted);

// For a fleet that has its shape. Empty if no data is missing, and copies and primaries are spread as well as possible.
std::string FlawOfPlacement(const Fleet& fleet);

// For a fleet that has its shape. Whether some choice of members would survive the loss of any zone, or of any machine.
bool CouldSurvive(const Fleet& fleet, std::string Host::* place);
// Empty if the present members and voters do.
std::string FlawOfSurvival(const Fleet& fleet, std::string Host::* place);

// Whether the running nodes serve all slots with their keys.
bool ServesAllSlots(const Fleet& fleet);

}  // namespace tessera::sim
