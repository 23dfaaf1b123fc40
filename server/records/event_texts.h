// The events of the timeline that a rule of the status looks for. They travel between nodes, so a text must not change.
#pragma once

namespace tessera {

inline constexpr char kGaveSlotsEvent[] = "Migration: gave slots away";

}  // namespace tessera
