// Read access to a JSON value. A view is valid until its Document is changed, moved or destroyed.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/types/json/container.h"

namespace tessera::json {

enum class Kind : uint8_t { kNull, kBool, kInteger, kDouble, kString, kArray, kObject };

// Holds every stored integer: those of int64_t and of uint64_t.
__extension__ using WideInteger = __int128;

struct Member;
class Members;

class View {
 public:
  explicit View(std::string_view slot) : slot_(slot) {}

  Kind kind() const;
  bool is_number() const { return slot_[0] == '-' || (slot_[0] >= '0' && slot_[0] <= '9'); }
  bool is_array() const { return slot_[0] == '[' || (container() != nullptr && !container()->is_object()); }
  bool is_object() const { return slot_[0] == '{' || (container() != nullptr && container()->is_object()); }
  bool has_members() const { return slot_[0] == '[' || slot_[0] == '{' || container() != nullptr; }

  bool AsBool() const { return slot_[0] == 't'; }
  WideInteger AsInteger() const;
  double AsDouble() const;  // of either kind of number
  std::string AsString() const;
  size_t string_bytes() const;

  // Of an array or an object.
  size_t size() const;
  Members members() const;
  std::optional<Member> Find(std::string_view label) const;  // see LabelOf
  std::optional<Member> At(size_t index) const;              // of an array
  Member AtPosition(uint32_t position) const;

  // Compact JSON.
  void AppendText(std::string& out) const;
  std::string Text() const;
  size_t text_bytes() const { return LinkIn(slot_) == nullptr ? slot_.size() : TotalsOf(slot_).text_bytes; }

  std::string_view slot() const { return slot_; }
  // Null if the value is stored as text.
  const Container* container() const {
    const Node* node = slot_[0] == '\0' ? LinkIn(slot_) : nullptr;
    return node != nullptr && !node->is_string ? static_cast<const Container*>(node) : nullptr;
  }
  // Of a value that is no Container.
  std::string_view stored_text() const {
    return slot_[0] == '\0' ? static_cast<const LongString*>(LinkIn(slot_))->text() : slot_;
  }

 private:
  std::string_view slot_;
};

// An element of an array, or a member of an object.
struct Member {
  std::string_view label;  // empty in an array
  View value{{}};
  uint32_t position = 0;  // in a Container, or else the entry's offset in the text

  std::string name() const;
  std::string_view entry() const { return {value.slot().data() - label.size(), label.size() + value.slot().size()}; }
};

// Both the range and its iterator.
class Members {
 public:
  explicit Members(View parent);

  Members begin() const { return *this; }
  std::default_sentinel_t end() const { return {}; }
  bool done() const { return done_; }
  bool operator==(std::default_sentinel_t /*end*/) const { return done_; }
  const Member& operator*() const { return member_; }
  const Member* operator->() const { return &member_; }
  void operator++();

 private:
  std::string_view text_;
  const Container* container_;
  bool is_object_, done_ = false;
  uint32_t next_, part_ = 0;
  Member member_;
};

inline Members View::members() const { return Members(*this); }

enum class Numbers : uint8_t { kByValue, kByKindAndValue };  // whether 1 equals 1.0
// The order of an object's members does not matter.
bool Equal(View a, View b, Numbers numbers);
// Only two numbers or two strings are ordered.
std::partial_ordering Compare(View a, View b);

}  // namespace tessera::json
