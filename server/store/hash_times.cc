// The expiry times of a hash's fields, in their two forms: inline for few fields, and otherwise separate.
#include <algorithm>

#include "server/store/hash_object.h"

namespace tessera::store {
namespace {

PackedBytes FieldAndValueAt(const uint8_t* element) {
  return {reinterpret_cast<const char*>(element), static_cast<size_t>(SkipPacked(SkipPacked(element)) - element)};
}

// A copy of a small hash's fields and values. If `use` has times, `time_of(element)` gives them.
template <typename TimeOf>
ElementTree CopyFields(const ElementTree& fields, ElementTree::Use use, TimeOf time_of) {
  ElementTree copy(use, fields.seed());
  ElementTree::Appender appender(copy);
  for (auto at = fields.Begin(); at.valid(); at.Next()) {
    PackBuffer element;
    element.append(FieldAndValueAt(at.element()));
    if (use == ElementTree::Use::kHashWithTimes) AppendPackedInteger(time_of(at.element()), &element);
    appender.Add(0, element);
  }
  appender.Flush();
  return copy;
}

int64_t NoTime(const uint8_t* /*element*/) { return kNoExpiry; }

// As an unsigned number, kNoExpiry is later than every time.
bool IsEarlier(int64_t a_ms, int64_t b_ms) { return static_cast<uint64_t>(a_ms) < static_cast<uint64_t>(b_ms); }

}  // namespace

[[gnu::noinline]] void Hash::ExpectExpiries() {
  if (has_inline_times() || expiries_ != nullptr) return;
  if (tree_.limited() || size() > kInlineTimesMax) {
    expiries_ = new FieldExpiries(tree_.seed());
    return;
  }
  tree_ = CopyFields(tree_, ElementTree::Use::kHashWithTimes, NoTime);
  first_ms_ = kNoExpiry;
}

void Hash::ForgetExpiries() {
  delete separate_times();
  if (has_inline_times()) tree_ = CopyFields(tree_, ElementTree::Use::kHash, NoTime);
  expiries_ = nullptr;
}

[[gnu::noinline]] void Hash::SeparateInlineTimes() {
  auto times = std::make_unique<FieldExpiries>(tree_.seed());
  for (auto at = tree_.Begin(); at.valid(); at.Next())
    if (const int64_t ms = ExpiryOf(at.element()); ms != kNoExpiry) times->Set(PackedAt(at.element()), ms);
  ForgetExpiries();
  expiries_ = times.release();
}

[[gnu::noinline]] void Hash::BecomeLarge() {
  if (has_inline_times()) SeparateInlineTimes();
  tree_.SetLimited();
}

int64_t Hash::FirstElementExpiryMs() const {
  if (!has_inline_times()) return expiries_ == nullptr ? kNoExpiry : expiries_->FirstMs();
  if (first_ms_ != kUnknownMs) return first_ms_;
  first_ms_ = kNoExpiry;
  for (auto at = tree_.Begin(); at.valid(); at.Next())
    if (const int64_t ms = ExpiryOf(at.element()); IsEarlier(ms, first_ms_)) first_ms_ = ms;
  return first_ms_;
}

void Hash::OnInlineTimeChanged(int64_t old_ms, int64_t new_ms) {
  if (first_ms_ == kUnknownMs || old_ms == new_ms) return;
  if (IsEarlier(new_ms, first_ms_)) {
    first_ms_ = new_ms;
  } else if (old_ms == first_ms_) {
    first_ms_ = kUnknownMs;
  }
}

int64_t Hash::ExpiryOf(std::string_view field) const {
  if (!has_inline_times() && expiries_ == nullptr) return kNoExpiry;
  if (separate_times() != nullptr) {
    PackBuffer packed;
    AppendPacked(field, &packed);
    return expiries_->Of(packed);
  }
  const ElementTree::Cursor found = Find(field);
  return found.valid() ? ExpiryOf(found.element()) : kNoExpiry;
}

int64_t Hash::ExpiryOf(const uint8_t* element) const {
  if (has_inline_times()) return UnpackInteger(InlineTimeAt(element));
  return expiries_ == nullptr ? kNoExpiry : expiries_->Of(PackedAt(element));
}

uint64_t Hash::CountDue(int64_t now_ms) const {
  if (!has_inline_times()) return expiries_ == nullptr ? 0 : expiries_->CountBefore(now_ms);
  uint64_t count = 0;
  for (auto at = tree_.Begin(); at.valid(); at.Next()) count += IsEarlier(ExpiryOf(at.element()), now_ms);
  return count;
}

void Hash::SetExpiry(const ElementTree::Cursor& field, int64_t unix_ms) {
  if (separate_times() != nullptr) return expiries_->Set(PackedAt(field.element()), unix_ms);
  STORE_CHECK(has_inline_times());
  OnInlineTimeChanged(ExpiryOf(field.element()), unix_ms);
  PackBuffer element;
  element.append(FieldAndValueAt(field.element()));
  AppendPackedInteger(unix_ms, &element);
  tree_.Replace(field, element);
}

bool Hash::ClearExpiry(const ElementTree::Cursor& field) {
  if (separate_times() != nullptr) return expiries_->Clear(PackedAt(field.element()));
  if (ExpiryOf(field.element()) == kNoExpiry) return false;
  SetExpiry(field, kNoExpiry);
  return true;
}

void Hash::ShiftExpiries(int64_t ms) {
  if (!has_inline_times()) return expiries_->Shift(ms);
  tree_ = CopyFields(tree_, tree_.use(), [this, ms](const uint8_t* element) {
    const int64_t old_ms = ExpiryOf(element);
    return old_ms == kNoExpiry ? kNoExpiry : std::max<int64_t>(old_ms + ms, 0);
  });
  first_ms_ = kUnknownMs;
  (void)FirstElementExpiryMs();  // fills the cache, which parallel readers must not do
}

std::vector<std::string> Hash::EraseDue(int64_t now_ms, size_t limit, std::span<const std::string_view> wanted) {
  std::vector<std::string> erased = EraseDueElements(*this, separate_times(), now_ms, limit, wanted);
  if (!has_inline_times()) return erased;
  ExpiryQueue due;
  for (auto at = tree_.Begin(); at.valid(); at.Next())
    if (const int64_t ms = ExpiryOf(at.element()); IsEarlier(ms, now_ms))
      due.Move(PackedAt(at.element()), kNoExpiry, ms);
  for (; limit > 0 && !due.empty(); --limit) (void)Erase(erased.emplace_back(due.Pop()));
  return erased;
}

}  // namespace tessera::store
