// Hashes. Fields and values are packed pairs in an element tree: in order of insertion while the hash is small
// ("listpack"), by hash beyond that ("hashtable"). As in Redis, a hash that became large stays a hashtable. Fields may
// expire one by one (Redis 7.4).
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/store/element_tree.h"
#include "server/store/field_expiries.h"

namespace tessera::store {

// hash-max-listpack-entries, hash-max-listpack-value.
struct HashLimits {
  uint64_t entries_max = 128;
  uint64_t value_bytes_max = 64;
};

class Hash final : public Object {
 public:
  explicit Hash(uint32_t seed) : tree_(ElementTree::Use::kHash, seed) {}

  Type type() const override { return Type::kHash; }
  std::string_view encoding() const override {
    return tree_.limited() ? "hashtable" : expiries_ != nullptr ? "listpackex" : "listpack";
  }
  uint64_t size() const override { return tree_.count(); }
  size_t MemoryBytes() const override {
    return sizeof(*this) + tree_.MemoryBytes() +
           (expiries_ == nullptr ? 0 : sizeof(*expiries_) + expiries_->MemoryBytes());
  }
  void Prefetch(std::span<const std::string_view> elements) const override { tree_.Prefetch(elements); }
  size_t FreeEffort() const override {
    return tree_.FreeEffort() + (expiries_ == nullptr ? 0 : expiries_->FreeEffort());
  }
  int64_t FirstElementExpiryMs() const override { return expiries_ == nullptr ? kNoExpiry : expiries_->FirstMs(); }
  std::unique_ptr<Object> Clone() const override;
  Object* Relocate(Relocator& relocator) override;
  const FlatForm* flat_form() const override;

  // Not valid() when missing. The element is the field; its value follows it (ValueOf).
  ElementTree::Cursor Find(std::string_view field) const;
  static Unpacked ValueOf(const uint8_t* element) { return Unpack(SkipPacked(element)); }
  const ElementTree& elements() const { return tree_; }

  enum class SetResult : uint8_t { kAdded, kUpdated };
  // The field then has no expiry of its own.
  SetResult Set(std::string_view field, std::string_view value, const HashLimits& limits);
  // Takes the large form at once if that many fields to come ask for it.
  void Expect(uint64_t count, const HashLimits& limits);
  // The same, but an expiry stays.
  SetResult Update(std::string_view field, std::string_view value, const HashLimits& limits);
  bool Erase(std::string_view field);

  // ---- expiry of single fields, in unix milliseconds; the field must exist
  void ForgetExpiries() { expiries_.reset(); }
  uint64_t expiring_count() const { return expiries_ == nullptr ? 0 : expiries_->count(); }
  int64_t ExpiryOf(std::string_view field) const;
  int64_t ExpiryOf(const uint8_t* element) const;
  uint64_t CountDue(int64_t now_ms) const { return expiries_ == nullptr ? 0 : expiries_->CountBefore(now_ms); }
  // Before fields are to get an expiry: as in Redis a small hash is a "listpackex" from then on, even if none does.
  void ExpectExpiries();
  void SetExpiry(std::string_view field, int64_t unix_ms);
  bool ClearExpiry(std::string_view field);
  // Some field must have an expiry.
  void ShiftExpiries(int64_t ms) { expiries_->Shift(ms); }
  // Takes out fields whose time has come and returns their names: those of `wanted`, and up to `limit` others, earliest
  // first.
  std::vector<std::string> EraseDue(int64_t now_ms, size_t limit, std::span<const std::string_view> wanted = {});

 private:
  ElementTree tree_;
  std::unique_ptr<FieldExpiries> expiries_;  // null until a field gets an expiry
};

}  // namespace tessera::store
