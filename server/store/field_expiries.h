// When single fields of a hash, or members of a set, expire: found by field, and in order of time.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/store/element_tree.h"
#include "server/store/entry.h"
#include "server/store/expiry_queue.h"

namespace tessera::store {

class FieldExpiries {
 public:
  explicit FieldExpiries(uint32_t seed);
  FieldExpiries Clone() const;
  void Relocate(Relocator& relocator);
  void Flatten(std::string& out) const;
  void Restore(std::string_view flat) { by_time_.tree().Restore(by_field_.Restore(flat)); }

  uint64_t count() const { return by_field_.count(); }
  size_t MemoryBytes() const { return by_field_.MemoryBytes() + by_time_.tree().MemoryBytes(); }
  size_t FreeEffort() const { return by_field_.FreeEffort() + by_time_.tree().FreeEffort(); }

  // Unix milliseconds; kNoExpiry when the field has none.
  int64_t Of(PackedBytes field) const;
  int64_t FirstMs() const { return by_time_.FirstMs(); }
  // Fields that expire before this instant. O(log n).
  uint64_t CountBefore(int64_t unix_ms) const { return by_time_.CountBefore(unix_ms); }
  // The field that expires first, packed; valid until the next change.
  PackedBytes FirstField() const { return by_time_.FirstName(); }
  void Set(PackedBytes field, int64_t unix_ms);
  // False when it had none.
  bool Clear(PackedBytes field);
  // Adds to every time.
  void Shift(int64_t ms);

 private:
  FieldExpiries(ElementTree by_field, ExpiryQueue by_time)
      : by_field_(std::move(by_field)), by_time_(std::move(by_time)) {}

  ElementTree by_field_;  // field, time
  ExpiryQueue by_time_;
};

// Removes expired fields or members from the owner of `expiries`, and returns them: those in `wanted`, and up to `limit`
// others, earliest first.
template <typename Value>
std::vector<std::string> EraseDueElements(Value& value, const FieldExpiries* expiries, int64_t now_ms, size_t limit,
                                          std::span<const std::string_view> wanted) {
  std::vector<std::string> erased;
  for (const std::string_view name : wanted) {
    const int64_t expiry_ms = value.ExpiryOf(name);
    if (expiry_ms != kNoExpiry && expiry_ms < now_ms) (void)value.Erase(erased.emplace_back(name));
  }
  for (; limit > 0 && expiries != nullptr && expiries->count() > 0 && expiries->FirstMs() < now_ms; --limit) {
    IntScratch scratch;
    erased.emplace_back(Unpack(reinterpret_cast<const uint8_t*>(expiries->FirstField().data())).Text(scratch));
    (void)value.Erase(erased.back());
  }
  return erased;
}

}  // namespace tessera::store
