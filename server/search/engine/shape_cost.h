// Boost.Geometry examines each pair of edges that lie close together, stores their crossings, and cannot pause. Real
// outlines have a few such pairs for each point. A comb can have millions, so they are counted first.
#pragma once

#include "server/search/engine/shape.h"

namespace tessera::search {

inline constexpr std::string_view kTooIntricate = "Too many edges of the shapes lie close together";

// Pass one shape twice for the cost of checking that it is valid.
bool AreTooIntricate(const Shape& a, const Shape& b);

}  // namespace tessera::search
