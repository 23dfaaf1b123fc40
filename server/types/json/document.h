// A JSON value that its owner can change. A copy takes constant time, and shares the large parts (node.h).
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/types/json/view.h"

namespace tessera::json {

// Where some values are in a document: for each one, the Member::position of every step from the root.
class Locations {
 public:
  void Add(std::span<const uint32_t> steps) {
    steps_.insert(steps_.end(), steps.begin(), steps.end());
    ends_.push_back(steps_.size());
  }
  size_t size() const { return ends_.size(); }
  std::span<const uint32_t> operator[](size_t index) const {
    const size_t begin = index == 0 ? 0 : ends_[index - 1];
    return std::span(steps_).subspan(begin, ends_[index] - begin);
  }

 private:
  std::vector<uint32_t> steps_;
  std::vector<size_t> ends_;
};

class Document {
 public:
  // No value at all.
  Document() = default;
  explicit Document(View view) : slot_(view.slot()) { Hold(LinkIn(slot_)); }
  Document(const Document& other) : Document(other.view()) {}
  Document(Document&& other) noexcept : slot_(std::move(other.slot_)) { other.slot_.clear(); }
  Document& operator=(Document other) noexcept {
    slot_.swap(other.slot_);
    return *this;
  }
  ~Document() { Release(LinkIn(slot_)); }

  // Takes over the reference if the slot is a link.
  static Document Adopt(std::string slot);
  static Document OfInteger(WideInteger number);
  static Document OfDouble(double number);
  static Document OfQuoted(std::string_view quoted);
  static Document OfEntries(bool is_object, Entries entries);
  static Document OfValues(std::span<const View> elements);

  bool empty() const { return slot_.empty(); }
  View view() const { return View(slot_); }

  // Gets a value and its index in the caller's list. Assigning Document() removes the value from its parent.
  using Change = std::function<void(Document& value, size_t index)>;
  // Whether a location counts if it lies within another one, or repeats one. Inner values are changed first.
  enum class Overlaps : uint8_t { kChange, kSkip };
  void Edit(const Locations& locations, Overlaps overlaps, const Change& change);

  // For arrays. The ranges must lie within the array.
  void Insert(size_t index, std::span<const Document> values);
  void Append(std::span<const Document> values);
  void Erase(size_t index, size_t count);
  // For an object that lacks the name.
  void Add(std::string_view label, View value);
  // Adds the objects that are missing along these labels, and `value` under the last one. Existing values stay.
  void AddPath(std::span<const std::string> labels, View value);
  // For strings.
  void AppendString(View suffix);
  // RFC 7396.
  void Merge(View patch);

 private:
  void EditBelow(const Locations& locations, std::span<const uint32_t> sorted, size_t depth, Overlaps overlaps,
                 const Change& change);
  // The positions must rise.
  void EditMembers(std::span<const uint32_t> positions, const Change& change);
  void EditMembersOfText(std::span<const uint32_t> positions, const Change& change);
  void AppendEntries(Entries entries);
  Container& OwnContainer();
  void UseTextIfSmall();

  std::string slot_;
};

}  // namespace tessera::json
