#include "server/types/json/document.h"

#include <algorithm>
#include <charconv>
#include <deque>
#include <numeric>

#include "server/store/check.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

std::vector<std::string_view> EntriesOf(View parent) {
  std::vector<std::string_view> entries;
  for (const Member& member : parent.members()) entries.push_back(member.entry());
  return entries;
}

std::vector<std::string_view> SlotsOf(std::span<const Document> values) {
  std::vector<std::string_view> slots;
  slots.reserve(values.size());
  for (const Document& value : values) slots.push_back(value.view().slot());
  return slots;
}

// Whether the entries, each with a separator, can be added to text of this size.
bool FitAsText(size_t bytes, Entries entries) {
  return std::ranges::all_of(entries, [&](std::string_view entry) {
    return (bytes += entry.size() + 1) <= kInlineBytesMax && LinkIn(entry) == nullptr;
  });
}

void AppendToText(std::string& text, Entries entries) {
  const char close = text.back();
  text.pop_back();
  for (const std::string_view entry : entries) {
    if (text.size() > 1) text += ',';
    text += entry;
  }
  text += close;
}

}  // namespace

Document Document::Adopt(std::string slot) {
  Document document;
  document.slot_ = std::move(slot);
  return document;
}

Document Document::OfInteger(WideInteger number) {
  char text[kNumberCharsMax];
  char* const end = number < 0 ? std::to_chars(text, std::end(text), static_cast<int64_t>(number)).ptr
                               : std::to_chars(text, std::end(text), static_cast<uint64_t>(number)).ptr;
  return Adopt({text, end});
}

Document Document::OfDouble(double number) {
  char text[kNumberCharsMax];
  return Adopt({text, WriteDouble(number, text)});
}

Document Document::OfQuoted(std::string_view quoted) {
  return Adopt(quoted.size() <= kInlineBytesMax ? std::string(quoted) : LinkTo(LongString::Create(quoted)));
}

Document Document::OfEntries(bool is_object, Entries entries) {
  if (!FitAsText(1, entries)) return Adopt(LinkTo(new Container(is_object, entries)));
  std::string text = is_object ? "{}" : "[]";
  AppendToText(text, entries);
  return Adopt(std::move(text));
}

Document Document::OfValues(std::span<const View> elements) {
  std::vector<std::string_view> slots(elements.size());
  std::ranges::transform(elements, slots.begin(), &View::slot);
  return OfEntries(false, slots);
}

Container& Document::OwnContainer() {
  STORE_CHECK(view().container() != nullptr);
  if (LinkIn(slot_)->holders.shared()) *this = Adopt(LinkTo(new Container(*view().container())));
  return *static_cast<Container*>(LinkIn(slot_));
}

// Half the limit, so that a value near it does not change its form with every command.
void Document::UseTextIfSmall() {
  if (view().text_bytes() <= kInlineBytesMax / 2) *this = Adopt(view().Text());
}

void Document::Edit(const Locations& locations, Overlaps overlaps, const Change& change) {
  std::vector<uint32_t> sorted(locations.size());
  std::iota(sorted.begin(), sorted.end(), 0);
  const auto before = [&](uint32_t a, uint32_t b) {
    return std::ranges::lexicographical_compare(locations[a], locations[b]);
  };
  if (!std::ranges::is_sorted(sorted, before)) std::ranges::stable_sort(sorted, before);
  EditBelow(locations, sorted, 0, overlaps, change);
}

void Document::EditBelow(const Locations& locations, std::span<const uint32_t> sorted, size_t depth, Overlaps overlaps,
                         const Change& change) {
  size_t own = 0;
  while (own < sorted.size() && locations[sorted[own]].size() == depth) ++own;
  if (own > 0 && overlaps == Overlaps::kSkip) return change(*this, sorted[0]);
  if (own < sorted.size()) {
    std::vector<uint32_t> positions;
    for (const uint32_t index : sorted.subspan(own))
      if (positions.empty() || positions.back() != locations[index][depth])
        positions.push_back(locations[index][depth]);
    size_t next = own;
    const auto descend = [&](Document& member, size_t index) {
      const size_t first = next;
      while (next < sorted.size() && locations[sorted[next]][depth] == positions[index]) ++next;
      member.EditBelow(locations, sorted.subspan(first, next - first), depth + 1, overlaps, change);
    };
    EditMembers(positions, std::cref(descend));
  }
  for (const uint32_t index : sorted.first(own)) change(*this, index);
}

void Document::EditMembers(std::span<const uint32_t> positions, const Change& change) {
  if (view().container() == nullptr) return EditMembersOfText(positions, change);
  Container& container = OwnContainer();
  std::vector<uint32_t> removed;
  for (size_t i = 0; i < positions.size(); ++i) {
    Document member = Adopt(container.Take(positions[i]));
    change(member, i);
    member.empty() ? removed.push_back(positions[i]) : container.Put(positions[i], member.slot_);
  }
  if (!removed.empty()) container.Erase(removed);
  UseTextIfSmall();
}

void Document::EditMembersOfText(std::span<const uint32_t> positions, const Change& change) {
  struct Edited {
    Member old;
    Document value;
  };
  std::vector<Edited> edits;
  edits.reserve(positions.size());
  size_t bytes = slot_.size();
  bool all_text = true;
  for (const uint32_t position : positions) {
    const Member old = view().AtPosition(position);
    Document value(old.value);
    change(value, edits.size());
    bytes += value.slot_.size() - old.value.slot().size();
    all_text = all_text && LinkIn(value.slot_) == nullptr;
    edits.push_back({old, std::move(value)});
  }

  if (all_text && bytes <= kInlineBytesMax) {
    for (auto edit = edits.rbegin(); edit != edits.rend(); ++edit) {
      const size_t begin = edit->old.position, label = edit->old.label.size(), old = edit->old.value.slot().size();
      if (!edit->value.empty()) {
        slot_.replace(begin + label, old, edit->value.slot_);
      } else {
        const bool comma_before = begin > 1, comma_after = slot_[begin + label + old] == ',';
        slot_.erase(begin - comma_before, label + old + (comma_before || comma_after));
      }
    }
    return;
  }
  std::deque<std::string> changed;
  std::vector<std::string_view> entries;
  auto edit = edits.begin();
  for (const Member& member : view().members()) {
    if (edit == edits.end() || edit->old.position != member.position)
      entries.push_back(member.entry());
    else if (const Document& value = edit++->value; !value.empty())
      entries.push_back(changed.emplace_back(member.label).append(value.slot_));
  }
  *this = OfEntries(view().is_object(), entries);
}

void Document::AppendEntries(Entries entries) {
  STORE_CHECK(view().has_members());
  if (view().container() != nullptr) {
    Container& container = OwnContainer();
    container.Insert(container.positions(), entries);
  } else if (FitAsText(slot_.size(), entries)) {
    AppendToText(slot_, entries);
  } else {
    std::vector<std::string_view> all = EntriesOf(view());
    all.insert(all.end(), entries.begin(), entries.end());
    *this = OfEntries(view().is_object(), all);
  }
}

void Document::Append(std::span<const Document> values) { AppendEntries(SlotsOf(values)); }

void Document::Insert(size_t index, std::span<const Document> values) {
  const std::vector<std::string_view> slots = SlotsOf(values);
  if (view().container() != nullptr) return OwnContainer().Insert(static_cast<uint32_t>(index), slots);
  std::vector<std::string_view> all = EntriesOf(view());
  STORE_CHECK(index <= all.size());
  all.insert(all.begin() + static_cast<ptrdiff_t>(index), slots.begin(), slots.end());
  *this = OfEntries(false, all);
}

void Document::Erase(size_t index, size_t count) {
  if (count == 0) return;
  if (view().container() != nullptr) {
    std::vector<uint32_t> positions(count);
    std::iota(positions.begin(), positions.end(), static_cast<uint32_t>(index));
    OwnContainer().Erase(positions);
    return UseTextIfSmall();
  }
  std::vector<std::string_view> all = EntriesOf(view());
  STORE_CHECK(index <= all.size() && count <= all.size() - index);
  const auto first = all.begin() + static_cast<ptrdiff_t>(index);
  all.erase(first, first + static_cast<ptrdiff_t>(count));
  *this = OfEntries(false, all);
}

void Document::Add(std::string_view label, View value) {
  const std::string entry = std::string(label).append(value.slot());
  const std::string_view entries[] = {entry};
  AppendEntries(entries);
}

void Document::AddPath(std::span<const std::string> labels, View value) {
  if (labels.empty() || !view().is_object()) return;
  if (!view().Find(labels[0])) Add(labels[0], labels.size() == 1 ? value : View("{}"));
  const uint32_t position = view().Find(labels[0])->position;
  EditMembers({&position, 1}, [&](Document& member, size_t /*index*/) { member.AddPath(labels.subspan(1), value); });
}

void Document::AppendString(View suffix) {
  STORE_CHECK(view().kind() == Kind::kString && suffix.kind() == Kind::kString);
  if (Node* node = LinkIn(slot_)) {
    slot_ = LinkTo(LongString::Append(static_cast<LongString*>(node), suffix.stored_text()));
  } else {
    slot_.pop_back();
    slot_ += suffix.stored_text().substr(1);
    if (slot_.size() > kInlineBytesMax) *this = OfQuoted(slot_);
  }
}

void Document::Merge(View patch) {
  if (!patch.is_object()) {
    *this = Document(patch);
    return;
  }
  if (empty() || !view().is_object()) *this = Adopt("{}");
  for (const Member& member : patch.members()) {
    const bool removes = member.value.kind() == Kind::kNull;
    if (const std::optional<Member> old = view().Find(member.label)) {
      EditMembers({&old->position, 1}, [&](Document& value, size_t /*index*/) {
        if (removes)
          value = {};
        else
          value.Merge(member.value);
      });
    } else if (!removes) {
      Document value;
      value.Merge(member.value);
      Add(member.label, value.view());
    }
  }
}

}  // namespace tessera::json
