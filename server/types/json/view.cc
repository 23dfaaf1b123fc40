#include "server/types/json/view.h"

#include <algorithm>
#include <charconv>

#include "server/store/check.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

Member MemberOfEntry(std::string_view entry, bool is_object, uint32_t position) {
  const std::string_view label = is_object ? LabelIn(entry) : std::string_view();
  return {label, View(entry.substr(label.size())), position};
}

Member MemberOfText(std::string_view text, uint32_t offset) {
  const char *const begin = text.data() + offset, *const end = text.data() + text.size();
  const char* const value = text[0] == '{' ? SkipString(begin, end) + 1 : begin;
  return {{begin, value}, View({value, SkipValue(value, end)}), offset};
}

template <typename T>
T NumberIn(std::string_view text) {
  T number{};
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

}  // namespace

Kind View::kind() const {
  if (is_number())
    return std::ranges::any_of(slot_, [](char c) { return c == '.' || c == 'e'; }) ? Kind::kDouble : Kind::kInteger;
  if (has_members()) return is_array() ? Kind::kArray : Kind::kObject;
  if (slot_[0] == 'n') return Kind::kNull;
  return slot_[0] == 't' || slot_[0] == 'f' ? Kind::kBool : Kind::kString;
}

WideInteger View::AsInteger() const {
  return slot_[0] == '-' ? WideInteger{NumberIn<int64_t>(slot_)} : WideInteger{NumberIn<uint64_t>(slot_)};
}

double View::AsDouble() const { return NumberIn<double>(slot_); }

std::string View::AsString() const { return Unquoted(stored_text()); }

size_t View::string_bytes() const {
  const Node* node = LinkIn(slot_);
  return node != nullptr ? static_cast<const LongString*>(node)->unquoted_bytes : UnquotedSize(slot_);
}

size_t View::size() const {
  if (container() != nullptr) return container()->size();
  size_t count = 0;
  for (Members member = members(); !member.done(); ++member) ++count;
  return count;
}

std::optional<Member> View::Find(std::string_view label) const {
  if (container() != nullptr) {
    const std::optional<uint32_t> position = container()->Find(label);
    return position ? std::optional(AtPosition(*position)) : std::nullopt;
  }
  for (const Member& member : members())
    if (member.label == label) return member;
  return std::nullopt;
}

std::optional<Member> View::At(size_t index) const {
  if (container() != nullptr)
    return index < container()->size() ? std::optional(AtPosition(static_cast<uint32_t>(index))) : std::nullopt;
  for (const Member& member : members())
    if (index-- == 0) return member;
  return std::nullopt;
}

Member View::AtPosition(uint32_t position) const {
  const Container* large = container();
  STORE_CHECK(large != nullptr || (position > 0 && position + 1 < slot_.size()));
  return large != nullptr ? MemberOfEntry(large->At(position), large->is_object(), position)
                          : MemberOfText(slot_, position);
}

void View::AppendText(std::string& out) const {
  const Container* large = container();
  if (large == nullptr) {
    out += stored_text();
    return;
  }
  out += large->is_object() ? '{' : '[';
  for (uint32_t position = 0, part = 0, end = large->positions(); position < end; ++position) {
    const std::string_view entry = large->At(position, part);
    if (entry.empty()) continue;
    if (LinkIn(entry) == nullptr) {
      out += entry;
    } else {
      out += entry.substr(0, entry.size() - kLinkBytes);
      View(entry.substr(entry.size() - kLinkBytes)).AppendText(out);
    }
    out += ',';
  }
  if (large->size() > 0) out.pop_back();
  out += large->is_object() ? '}' : ']';
}

std::string View::Text() const {
  std::string text;
  text.reserve(text_bytes());
  AppendText(text);
  return text;
}

std::string Member::name() const { return Unquoted(label.substr(0, label.size() - 1)); }

Members::Members(View parent)
    : text_(parent.slot()),
      container_(parent.container()),
      is_object_(parent.is_object()),
      next_(container_ != nullptr ? 0 : 1) {
  ++*this;
}

void Members::operator++() {
  if (container_ == nullptr) {
    done_ = next_ + 1 >= text_.size();
    if (done_) return;
    member_ = MemberOfText(text_, next_);
    next_ += static_cast<uint32_t>(member_.entry().size()) + 1;
    return;
  }
  std::string_view entry;
  while (entry.empty() && next_ < container_->positions()) entry = container_->At(next_++, part_);
  done_ = entry.empty();
  if (!done_) member_ = MemberOfEntry(entry, is_object_, next_ - 1);
}

bool Equal(View a, View b, Numbers numbers) {
  if (a.slot() == b.slot()) return true;
  if (a.is_number() && b.is_number())
    return (numbers == Numbers::kByValue || a.kind() == b.kind()) && std::is_eq(Compare(a, b));
  if (!a.has_members() || !b.has_members())
    return !a.has_members() && !b.has_members() && a.stored_text() == b.stored_text();
  if (a.is_array() != b.is_array() || a.size() != b.size()) return false;
  Members other = b.members();
  for (const Member& member : a.members()) {
    const std::optional<Member> same = member.label == other->label ? *other : b.Find(member.label);
    if (!same || !Equal(member.value, same->value, numbers)) return false;
    ++other;
  }
  return true;
}

std::partial_ordering Compare(View a, View b) {
  const Kind first = a.kind(), second = b.kind();
  if (first == Kind::kInteger && second == Kind::kInteger) return a.AsInteger() <=> b.AsInteger();
  if (a.is_number() && b.is_number()) return a.AsDouble() <=> b.AsDouble();
  if (first == Kind::kString && second == Kind::kString) return a.AsString() <=> b.AsString();
  return std::partial_ordering::unordered;
}

}  // namespace tessera::json
