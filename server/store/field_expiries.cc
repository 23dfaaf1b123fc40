#include "server/store/field_expiries.h"

#include <utility>

#include "server/store/relocator.h"

namespace tessera::store {

FieldExpiries::FieldExpiries(uint32_t seed) : by_field_(ElementTree::Use::kFieldExpiriesByField, seed) {
  by_field_.SetLimited();
}

FieldExpiries FieldExpiries::Clone() const { return {by_field_.Clone(), by_time_.Clone()}; }

void FieldExpiries::Relocate(Relocator& relocator) {
  relocator.MoveTree(by_field_);
  relocator.MoveTree(by_time_.tree());
}

void FieldExpiries::Flatten(std::string& out) const {
  by_field_.Flatten(out);
  by_time_.tree().Flatten(out);
}

int64_t FieldExpiries::Of(PackedBytes field) const {
  const ElementTree::Cursor found = by_field_.Find(field);
  return found.valid() ? Unpack(SkipPacked(found.element())).integer : kNoExpiry;
}

[[gnu::noinline]] void FieldExpiries::Set(PackedBytes field, int64_t unix_ms) {
  const ElementTree::Cursor found = by_field_.Find(field);
  const int64_t old_ms = found.valid() ? UnpackInteger(SkipPacked(found.element())) : kNoExpiry;
  if (old_ms == unix_ms) return;
  by_time_.Move(field, old_ms, unix_ms);
  PackBuffer element;
  element.append(field);
  AppendPackedInteger(unix_ms, &element);
  if (found.valid()) {
    by_field_.Replace(found, element);
  } else {
    by_field_.Insert(found, element);
  }
}

[[gnu::noinline]] bool FieldExpiries::Clear(PackedBytes field) {
  const ElementTree::Cursor found = by_field_.Find(field);
  if (!found.valid()) return false;
  by_time_.Move(field, UnpackInteger(SkipPacked(found.element())), kNoExpiry);
  by_field_.Erase(found);
  return true;
}

void FieldExpiries::Shift(int64_t ms) {
  std::vector<std::pair<std::string, int64_t>> shifted;
  while (count() != 0) (void)Clear(shifted.emplace_back(FirstField(), FirstMs() + ms).first);
  for (const auto& [field, unix_ms] : shifted) Set(field, unix_ms);
}

}  // namespace tessera::store
