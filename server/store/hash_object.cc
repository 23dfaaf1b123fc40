#include "server/store/hash_object.h"

#include <utility>

#include "server/store/relocator.h"

namespace tessera::store {

std::unique_ptr<Object> Hash::Clone() const {
  auto copy = std::make_unique<Hash>(0);
  copy->tree_ = tree_.Clone();
  if (expiries_ != nullptr) copy->expiries_ = std::make_unique<FieldExpiries>(expiries_->Clone());
  return copy;
}

Object* Hash::Relocate(Relocator& relocator) {
  relocator.MoveTree(tree_);
  if (expiries_ != nullptr) expiries_->Relocate(relocator);
  relocator.MoveObject(expiries_);
  return relocator.MoveObject(this);
}

const FlatForm* Hash::flat_form() const {
  static constexpr FlatForm kForm = {Type::kHash, "hash", nullptr,
                                     [](const Object& object, std::string& out) {
                                       const auto& hash = static_cast<const Hash&>(object);
                                       hash.tree_.Flatten(out);
                                       if (hash.expiries_ != nullptr) hash.expiries_->Flatten(out);
                                     },
                                     [](std::string_view flat) -> std::unique_ptr<Object> {
                                       auto hash = std::make_unique<Hash>(0);
                                       if (const std::string_view rest = hash->tree_.Restore(flat); !rest.empty()) {
                                         hash->ExpectExpiries();
                                         hash->expiries_->Restore(rest);
                                       }
                                       return hash;
                                     }};
  return &kForm;
}

ElementTree::Cursor Hash::Find(std::string_view field) const {
  PackBuffer packed;
  AppendPacked(field, &packed);
  return tree_.Find(packed);
}

[[gnu::flatten]] Hash::SetResult Hash::Update(std::string_view field, std::string_view value,
                                              const HashLimits& limits) {
  if (!tree_.limited() && (field.size() > limits.value_bytes_max || value.size() > limits.value_bytes_max ||
                           tree_.Outgrows(field.size() + value.size()))) {
    tree_.SetLimited();
  }
  PackBuffer element;
  AppendPacked(field, &element);
  const ElementTree::Cursor found = tree_.Find(element);
  AppendPacked(value, &element);
  const bool is_new = !found.valid();
  if (is_new) {
    tree_.Insert(found, element);
  } else {
    tree_.Replace(found, element);
  }
  if (!tree_.limited() && tree_.count() > limits.entries_max) tree_.SetLimited();
  return is_new ? SetResult::kAdded : SetResult::kUpdated;
}

void Hash::Expect(uint64_t count, const HashLimits& limits) {
  if (count > limits.entries_max) tree_.SetLimited();
}

Hash::SetResult Hash::Set(std::string_view field, std::string_view value, const HashLimits& limits) {
  const SetResult result = Update(field, value, limits);
  if (expiries_ != nullptr && result == SetResult::kUpdated) (void)ClearExpiry(field);
  return result;
}

bool Hash::Erase(std::string_view field) {
  const ElementTree::Cursor found = Find(field);
  if (!found.valid()) return false;
  tree_.Erase(found);
  if (expiries_ != nullptr) (void)ClearExpiry(field);
  return true;
}

int64_t Hash::ExpiryOf(std::string_view field) const {
  if (expiries_ == nullptr) return kNoExpiry;
  PackBuffer packed;
  AppendPacked(field, &packed);
  return expiries_->Of(packed);
}

int64_t Hash::ExpiryOf(const uint8_t* element) const {
  if (expiries_ == nullptr) return kNoExpiry;
  return expiries_->Of({reinterpret_cast<const char*>(element), static_cast<size_t>(SkipPacked(element) - element)});
}

void Hash::ExpectExpiries() {
  if (expiries_ == nullptr) expiries_ = std::make_unique<FieldExpiries>(tree_.seed());
}

void Hash::SetExpiry(std::string_view field, int64_t unix_ms) {
  ExpectExpiries();
  PackBuffer packed;
  AppendPacked(field, &packed);
  expiries_->Set(packed, unix_ms);
}

bool Hash::ClearExpiry(std::string_view field) {
  if (expiries_ == nullptr) return false;
  PackBuffer packed;
  AppendPacked(field, &packed);
  return expiries_->Clear(packed);
}

std::vector<std::string> Hash::EraseDue(int64_t now_ms, size_t limit, std::span<const std::string_view> wanted) {
  return EraseDueElements(*this, expiries_.get(), now_ms, limit, wanted);
}

}  // namespace tessera::store
