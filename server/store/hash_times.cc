// The expiry times of a hash's fields, in their two forms: inline for few fields, and otherwise separate.
#include <algorithm>
#include <utility>

#include "server/store/hash_object.h"

namespace tessera::store {
namespace {

PackedBytes FieldAndValueAt(const uint8_t* element) {
  return {reinterpret_cast<const char*>(element), static_cast<size_t>(SkipPacked(SkipPacked(element)) - element)};
}

// An inline time is the distance from this, or an empty string if there is none. The arithmetic wraps around.
uint64_t MiddleOfPeriod(uint16_t period) { return uint64_t{period} << 32 | uint64_t{1} << 31; }

void PackInlineTime(int64_t ms, uint16_t period, PackBuffer& element) {
  if (ms == kNoExpiry) return AppendPackedLength(0, &element);
  AppendPackedInteger(static_cast<int64_t>(static_cast<uint64_t>(ms) - MiddleOfPeriod(period)), &element);
}

int64_t UnpackInlineTime(const uint8_t* time, uint16_t period) {
  return *time == 0 ? kNoExpiry
                    : static_cast<int64_t>(static_cast<uint64_t>(UnpackInteger(time)) + MiddleOfPeriod(period));
}

// A copy of a small hash's fields and values. If `use` has times, `time_of(element)` gives them.
template <typename TimeOf>
ElementTree CopyFields(const ElementTree& fields, ElementTree::Use use, uint16_t period, TimeOf time_of) {
  ElementTree copy(use, fields.seed());
  ElementTree::Appender appender(copy);
  for (auto at = fields.Begin(); at.valid(); at.Next()) {
    PackBuffer element;
    element.append(FieldAndValueAt(at.element()));
    if (use == ElementTree::Use::kHashWithTimes) PackInlineTime(time_of(at.element()), period, element);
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
  tree_ = CopyFields(tree_, ElementTree::Use::kHashWithTimes, period_, NoTime);
  first_ms_ = kNoExpiry;
}

[[gnu::noinline]] void Hash::SeparateInlineTimes() {
  auto times = std::make_unique<FieldExpiries>(tree_.seed());
  for (auto at = tree_.Begin(); at.valid(); at.Next())
    if (const int64_t ms = ExpiryOf(at.element()); ms != kNoExpiry) times->Set(PackedAt(at.element()), ms);
  tree_ = CopyFields(tree_, ElementTree::Use::kHash, period_, NoTime);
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

void Hash::AppendInlineTime(int64_t old_ms, int64_t new_ms, PackBuffer& element) {
  // While no field has a time, none depends on the period.
  if (first_ms_ == kNoExpiry) period_ = static_cast<uint16_t>(new_ms >> 32);
  PackInlineTime(new_ms, period_, element);
  OnInlineTimeChanged(old_ms, new_ms);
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
  if (has_inline_times()) return UnpackInlineTime(InlineTimeAt(element), period_);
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
  PackBuffer element;
  element.append(FieldAndValueAt(field.element()));
  AppendInlineTime(ExpiryOf(field.element()), unix_ms, element);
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
  tree_ = CopyFields(tree_, tree_.use(), period_, [this, ms](const uint8_t* element) {
    const int64_t old_ms = ExpiryOf(element);
    return old_ms == kNoExpiry ? kNoExpiry : std::max<int64_t>(old_ms + ms, 0);
  });
  first_ms_ = kUnknownMs;
  (void)FirstElementExpiryMs();  // fills the cache, which parallel readers must not do
}

std::vector<std::string> Hash::EraseDue(int64_t now_ms, size_t limit, std::span<const std::string_view> wanted) {
  std::vector<std::string> erased = EraseDueElements(*this, separate_times(), now_ms, limit, wanted);
  if (!has_inline_times()) return erased;
  std::vector<std::pair<int64_t, PackedBytes>> due;  // in the order of an ExpiryQueue, once sorted
  due.reserve(size());
  for (auto at = tree_.Begin(); at.valid(); at.Next())
    if (const int64_t ms = ExpiryOf(at.element()); IsEarlier(ms, now_ms)) due.emplace_back(ms, PackedAt(at.element()));
  std::sort(due.begin(), due.end());
  due.resize(std::min(due.size(), limit));
  // Copy all names first, because erasing moves the fields.
  erased.reserve(erased.size() + due.size());
  for (const auto& [ms, field] : due) {
    IntScratch scratch;
    erased.emplace_back(Unpack(reinterpret_cast<const uint8_t*>(field.data())).Text(scratch));
  }
  if (due.size() == size()) {  // usual for a session, whose fields share one time
    tree_.Clear();
    first_ms_ = kNoExpiry;
  } else {
    for (const std::string& field : std::span(erased).last(due.size())) (void)Erase(field);
  }
  return erased;
}

}  // namespace tessera::store
