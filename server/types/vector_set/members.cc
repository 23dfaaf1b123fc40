#include "server/types/vector_set/members.h"

#include <algorithm>
#include <utility>

#include "server/store/check.h"

namespace tessera::vector_set {

Members::Position Members::LowerBound(std::string_view name) const {
  STORE_CHECK(!by_name_->empty());
  const auto before = [&](Slot slot) { return (*this)[slot].name < name; };
  const auto chunk = std::partition_point(by_name_->begin(), by_name_->end() - 1,
                                          [&](const auto& slots) { return before(slots->back()); });
  const std::vector<Slot>& slots = **chunk;
  return {static_cast<size_t>(chunk - by_name_->begin()), std::ranges::partition_point(slots, before) - slots.begin()};
}

std::optional<Slot> Members::Find(std::string_view name) const {
  if (size_ == 0) return std::nullopt;
  const Position at = LowerBound(name);
  const std::vector<Slot>& slots = *(*by_name_)[at.chunk];
  if (at.index == std::ssize(slots) || (*this)[slots[at.index]].name != name) return std::nullopt;
  return slots[at.index];
}

void Members::VisitFrom(std::string_view first, const std::function<bool(std::string_view)>& visit) const {
  if (size_ == 0) return;
  for (Position at = LowerBound(first); at.chunk < by_name_->size(); at = {at.chunk + 1, 0})
    for (const std::vector<Slot>& slots = *(*by_name_)[at.chunk]; at.index < std::ssize(slots); ++at.index)
      if (!visit((*this)[slots[at.index]].name)) return;
}

void Members::Count(const Member& member, int sign) {
  constexpr size_t kInlineBytes = 15, kAttributesOverhead = 48;
  const auto heap_bytes = [](const std::string& text) { return text.size() > kInlineBytes ? text.size() + 1 : 0; };
  text_bytes_ += sign * heap_bytes(member.name);
  if (!member.attributes) return;
  text_bytes_ += sign * (kAttributesOverhead + heap_bytes(*member.attributes));
  with_attributes_ += sign;
}

void Members::Add(Member member) {
  Count(member, 1);
  auto& sorted = by_name_.Edit();
  const Position at = size_ == 0 ? Position{0, 0} : LowerBound(member.name);
  if (size_ == 0) sorted.emplace_back();
  std::vector<Slot>& slots = sorted[at.chunk].Edit();
  slots.insert(slots.begin() + at.index, size_);
  if (slots.size() == kSortedChunkMax) {
    const auto middle = slots.begin() + kSortedChunkMax / 2;
    sorted.emplace(sorted.begin() + static_cast<ptrdiff_t>(at.chunk) + 1, std::vector<Slot>(middle, slots.end()));
    slots.erase(middle, slots.end());
  }

  auto& chunks = by_slot_.Edit();
  if (size_++ % kChunk == 0) chunks.emplace_back();
  chunks.back().Edit().push_back(std::move(member));
}

void Members::Remove(Slot slot) {
  STORE_CHECK(slot < size_);
  Count((*this)[slot], -1);
  auto& sorted = by_name_.Edit();
  const Position at = LowerBound((*this)[slot].name);
  std::vector<Slot>& slots = sorted[at.chunk].Edit();
  STORE_CHECK(at.index < std::ssize(slots) && slots[at.index] == slot);
  slots.erase(slots.begin() + at.index);
  if (slots.empty()) sorted.erase(sorted.begin() + static_cast<ptrdiff_t>(at.chunk));

  if (slot != --size_) {
    const Position moved = LowerBound((*this)[size_].name);
    sorted[moved.chunk].Edit()[moved.index] = slot;
    std::swap(Edit(slot), Edit(size_));
  }
  auto& chunks = by_slot_.Edit();
  chunks.back().Edit().pop_back();
  if (chunks.back()->empty()) chunks.pop_back();
}

void Members::SetAttributes(Slot slot, std::string_view text) {
  STORE_CHECK(slot < size_);
  Member& member = Edit(slot);
  Count(member, -1);
  member.attributes = text.empty() ? CopyOnWrite<std::string>() : CopyOnWrite(std::string(text));
  Count(member, 1);
}

}  // namespace tessera::vector_set
