// How far each slot of a copy's target has come. A position is a text that only `tessera-cluster copy` interprets, and
// a slot without one has the empty text. In commands and files, each line has some slots and their position:
//
//   0-99,200-299=POSITION
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/base/types.h"

namespace tessera::copy {

using cluster::SlotSet;

std::string EncodeSlots(const SlotSet& slots);
std::optional<SlotSet> DecodeSlots(std::string_view text);

class Positions {
 public:
  Positions() = default;
  Positions(const SlotSet& slots, const std::string& position) { Assign(slots, position); }
  static std::optional<Positions> Decode(std::string_view text);
  std::string Encode() const;

  void Assign(const SlotSet& slots, const std::string& position);
  void Assign(const Positions& other);
  // Has exactly these slots.
  Positions Within(const SlotSet& slots) const;
  // The slots to which both have assigned the same position.
  SlotSet SameAs(const Positions& other) const;
  SlotSet At(const std::string& position) const;

  SlotSet slots() const;
  const std::map<std::string, SlotSet>& groups() const { return groups_; }

 private:
  std::map<std::string, SlotSet> groups_;  // disjoint, and not empty
};

}  // namespace tessera::copy
