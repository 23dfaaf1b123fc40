// Finds the slots that one node's requests use together, in bounded memory and without a timer.
//
// A queue's request has fixed slots, and often a job's slots, which change all the time. Time is divided into windows.
// A slot is fixed if it was used often in the previous window, and the fixed slots of a request are its pattern. A
// pattern is reported once it has been frequent in two windows in a row. Random keys repeat no pattern.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "cluster/colocation/groups.h"

namespace tessera::cluster::colocation {

class Usage {
 public:
  // The slots of one request, ascending and unique.
  void Count(Millis now, std::span<const Slot> slots);
  // The joined patterns of the last minutes, at their peak rates.
  Groups Recent(Millis now) const;

 private:
  using Pattern = std::vector<Slot>;
  struct Bucket {
    Pattern pattern;
    uint32_t count = 0;
  };
  struct Peak {
    uint32_t requests_per_s = 0;
    Millis seen_ms = 0;
  };

  void CountPattern();
  void BeginWindow(Millis now);
  std::map<Pattern, uint32_t> FrequentPatterns(Millis duration_ms) const;
  void Remember(Millis now, const Pattern& pattern, uint32_t requests_per_s);

  Millis window_began_ms_ = 0;
  std::vector<uint16_t> uses_, previous_uses_;  // by slot; empty before the first request
  uint32_t fixed_uses_min_ = 0;
  Pattern pattern_;  // of the current request
  std::vector<Bucket> buckets_;
  std::map<Pattern, uint32_t> previous_rates_;
  std::map<Pattern, Peak> peaks_;
  Groups recent_;  // made from peaks_
};

}  // namespace tessera::cluster::colocation
