#include "server/replication/copy/positions.h"

#include "cluster/base/text.h"

namespace tessera::copy {

std::string EncodeSlots(const SlotSet& slots) {
  std::string text;
  cluster::ForEachRange(slots, [&](cluster::Slot first, cluster::Slot last) {
    text.append(text.empty() ? "" : ",").append(std::to_string(first)).append("-").append(std::to_string(last));
  });
  return text;
}

std::optional<SlotSet> DecodeSlots(std::string_view text) {
  SlotSet slots;
  size_t next = 0;  // ranges must ascend, which bounds the work
  for (const std::string_view range : cluster::Split(text, ',', true)) {
    const size_t dash = range.find('-');
    size_t first = 0, last = 0;
    if (dash == range.npos || !cluster::ParseNumber(range.substr(0, dash), first) ||
        !cluster::ParseNumber(range.substr(dash + 1), last) || first < next || first > last || last >= slots.size())
      return std::nullopt;
    slots |= ~SlotSet() >> (slots.size() - 1 - (last - first)) << first;
    next = last + 1;
  }
  return slots;
}

std::optional<Positions> Positions::Decode(std::string_view text) {
  Positions positions;
  SlotSet seen;
  for (const std::string_view line : cluster::Split(text, '\n', true)) {
    const size_t equals = line.find('=');
    const std::optional<SlotSet> slots = DecodeSlots(line.substr(0, equals));
    if (equals == line.npos || !slots || slots->none() || (*slots & seen).any()) return std::nullopt;
    seen |= *slots;
    positions.groups_[std::string(line.substr(equals + 1))] |= *slots;
  }
  return positions;
}

std::string Positions::Encode() const {
  std::string text;
  for (const auto& [position, slots] : groups_) text.append(EncodeSlots(slots)).append("=").append(position) += '\n';
  return text;
}

void Positions::Assign(const SlotSet& slots, const std::string& position) {
  if (slots.none()) return;
  const SlotSet others = ~slots;
  for (auto group = groups_.begin(); group != groups_.end();)
    group = (group->second &= others).none() ? groups_.erase(group) : std::next(group);
  groups_[position] |= slots;
}

void Positions::Assign(const Positions& other) {
  for (const auto& [position, slots] : other.groups_) Assign(slots, position);
}

Positions Positions::Within(const SlotSet& slots) const {
  Positions part;
  SlotSet rest = slots;
  for (const auto& [position, group] : groups_)
    if (const SlotSet common = group & slots; common.any()) rest ^= part.groups_[position] = common;
  if (rest.any()) part.groups_[""] |= rest;
  return part;
}

SlotSet Positions::SameAs(const Positions& other) const {
  SlotSet same;
  for (const auto& [position, slots] : other.groups_)
    if (const auto own = groups_.find(position); own != groups_.end()) same |= own->second & slots;
  return same;
}

SlotSet Positions::At(const std::string& position) const {
  const auto group = groups_.find(position);
  return group == groups_.end() ? SlotSet() : group->second;
}

SlotSet Positions::slots() const {
  SlotSet all;
  for (const auto& [position, slots] : groups_) all |= slots;
  return all;
}

}  // namespace tessera::copy
