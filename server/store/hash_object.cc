#include "server/store/hash_object.h"

#include <utility>

#include "server/store/entry_block.h"
#include "server/store/relocator.h"

namespace tessera::store {

Hash::Hash(Hash&& other) noexcept : tree_(std::move(other.tree_)), period_(other.period_) {
  if (has_inline_times()) {
    first_ms_ = other.first_ms_;
  } else {
    expiries_ = std::exchange(other.expiries_, nullptr);
  }
}

std::unique_ptr<Object> Hash::Clone() const {
  auto copy = std::make_unique<Hash>(0);
  copy->tree_ = tree_.Clone();
  copy->period_ = period_;
  if (has_inline_times()) copy->first_ms_ = FirstElementExpiryMs();
  if (separate_times() != nullptr) copy->expiries_ = new FieldExpiries(expiries_->Clone());
  return copy;
}

Object* Hash::Relocate(Relocator& relocator) {
  relocator.MoveTree(tree_);
  if (separate_times() != nullptr) {
    expiries_->Relocate(relocator);
    expiries_ = relocator.MoveObject(expiries_);
  }
  return relocator.MoveObject(this);
}

const FlatForm* Hash::flat_form() const {
  constexpr auto kFlatten = [](const Object& object, std::string& out) {
    const auto& hash = static_cast<const Hash&>(object);
    out.push_back(hash.has_inline_times());
    if (hash.has_inline_times()) AppendVarint(out, hash.period_);
    hash.tree_.Flatten(out);
    if (hash.separate_times() != nullptr) hash.expiries_->Flatten(out);
  };
  constexpr auto kRestore = [](std::string_view flat) -> std::unique_ptr<Object> {
    auto hash = std::make_unique<Hash>(0);
    if (TakeVarint(flat) != 0) {
      hash->ExpectExpiries();
      hash->period_ = static_cast<uint16_t>(TakeVarint(flat));
      hash->first_ms_ = kUnknownMs;
    }
    if (const std::string_view rest = hash->tree_.Restore(flat); !rest.empty()) {
      hash->expiries_ = new FieldExpiries(hash->tree_.seed());
      hash->expiries_->Restore(rest);
    }
    (void)hash->FirstElementExpiryMs();  // fills the cache, which parallel readers must not do
    return hash;
  };
  static constexpr FlatForm kForm = {Type::kHash, "hash", nullptr, kFlatten, kRestore};
  static constexpr FlatForm kFormWithExpiries = {Type::kHash, "hash", &kFieldExpiry, kFlatten, kRestore};
  return feature() != nullptr ? &kFormWithExpiries : &kForm;
}

ElementTree::Cursor Hash::Find(std::string_view field) const {
  PackBuffer packed;
  AppendPacked(field, &packed);
  return tree_.Find(packed);
}

// Saves one of the two copies of a long value, if the old one has the same length.
bool Hash::OverwriteLongValue(const ElementTree::Cursor& field, std::string_view value) {
  constexpr size_t kLongBytes = 128;
  if (value.size() < kLongBytes || !field.valid() || !tree_.limited()) return false;
  const std::string_view old = ValueOf(field.element()).text;
  if (old.size() != value.size()) return false;
  const ptrdiff_t offset = reinterpret_cast<const uint8_t*>(old.data()) - field.element();
  memcpy(tree_.Overwrite(field) + offset, value.data(), value.size());
  return true;
}

[[gnu::flatten]] Hash::SetResult Hash::Set(std::string_view field, std::string_view value, const HashLimits& limits,
                                           int64_t expiry_ms) {
  if (!tree_.limited() && (field.size() > limits.value_bytes_max || value.size() > limits.value_bytes_max ||
                           tree_.Outgrows(field.size() + value.size()))) {
    BecomeLarge();
  }
  const bool gets_expiry = expiry_ms != kNoExpiry && expiry_ms != kKeepExpiry;
  if (gets_expiry) ExpectExpiries();
  PackBuffer element;
  AppendPacked(field, &element);
  const ElementTree::Cursor found = tree_.Find(element);
  const bool is_new = !found.valid();
  if (separate_times() != nullptr) {
    if (gets_expiry) expiries_->Set(element, expiry_ms);
    if (expiry_ms == kNoExpiry && !is_new) (void)expiries_->Clear(element);
  }
  if (OverwriteLongValue(found, value)) return SetResult::kUpdated;
  AppendPacked(value, &element);
  if (has_inline_times()) {
    const int64_t old_ms = is_new ? kNoExpiry : ExpiryOf(found.element());
    if (expiry_ms == kKeepExpiry) expiry_ms = old_ms;
    AppendInlineTime(old_ms, expiry_ms, element);
  }
  if (is_new) {
    tree_.Insert(found, element);
  } else {
    tree_.Replace(found, element);
  }
  Expect(tree_.count(), limits);
  return is_new ? SetResult::kAdded : SetResult::kUpdated;
}

bool Hash::Append(std::string_view field, std::string_view value, const HashLimits& limits) {
  const bool stays_small = !tree_.limited() && tree_.count() < limits.entries_max &&
                           field.size() <= limits.value_bytes_max && value.size() <= limits.value_bytes_max &&
                           !tree_.Outgrows(field.size() + value.size());
  if (!stays_small || has_inline_times()) return false;
  PackBuffer element;
  AppendPacked(field, &element);
  AppendPacked(value, &element);
  tree_.PushBack(element);
  return true;
}

void Hash::Expect(uint64_t count, const HashLimits& limits) {
  if (!tree_.limited() && count > limits.entries_max) BecomeLarge();
  if (has_inline_times() && count > kInlineTimesMax) SeparateInlineTimes();
}

bool Hash::Erase(std::string_view field) {
  const ElementTree::Cursor found = Find(field);
  if (!found.valid()) return false;
  if (has_inline_times()) OnInlineTimeChanged(ExpiryOf(found.element()), kNoExpiry);
  if (separate_times() != nullptr) (void)expiries_->Clear(PackedAt(found.element()));
  tree_.Erase(found);
  return true;
}

}  // namespace tessera::store
