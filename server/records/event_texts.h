// The events of the timeline that a rule of the status looks for. Older nodes report the same texts.
#pragma once

namespace tessera {

inline constexpr char kGaveSlotsEvent[] = "Migration: gave slots away";

}  // namespace tessera
