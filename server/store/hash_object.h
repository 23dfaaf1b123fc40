// Hashes. Fields and values are packed pairs in an element tree: in order of insertion while the hash is small
// ("listpack"), by hash beyond that ("hashtable"). As in Redis, a hash that became large stays a hashtable. Fields may
// expire one by one (Redis 7.4). A small hash is then a "listpackex". With few fields it has a time after each value.
// Every other hash keeps the times in FieldExpiries.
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
  Hash(Hash&& other) noexcept;
  ~Hash() override { delete separate_times(); }

  Type type() const override { return Type::kHash; }
  std::string_view encoding() const override {
    return tree_.limited() ? "hashtable" : has_inline_times() || expiries_ != nullptr ? "listpackex" : "listpack";
  }
  uint64_t size() const override { return tree_.count(); }
  size_t MemoryBytes() const override {
    const FieldExpiries* times = separate_times();
    return sizeof(*this) + tree_.MemoryBytes() + (times == nullptr ? 0 : sizeof(*times) + times->MemoryBytes());
  }
  void Prefetch(std::span<const std::string_view> elements) const override { tree_.Prefetch(elements); }
  size_t FreeEffort() const override {
    return tree_.FreeEffort() + (separate_times() == nullptr ? 0 : expiries_->FreeEffort());
  }
  int64_t FirstElementExpiryMs() const override;
  std::unique_ptr<Object> Clone() const override;
  Object* Relocate(Relocator& relocator) override;
  const FlatForm* flat_form() const override;
  const Feature* feature() const override {
    return Hash::FirstElementExpiryMs() != kNoExpiry ? &kFieldExpiry : nullptr;
  }

  // Not valid() when missing. The element is the field; its value follows it (ValueOf).
  ElementTree::Cursor Find(std::string_view field) const;
  static Unpacked ValueOf(const uint8_t* element) { return Unpack(SkipPacked(element)); }
  const ElementTree& elements() const { return tree_; }

  enum class SetResult : uint8_t { kAdded, kUpdated };
  // Adds a field that is known to be new, without a search. Returns false unless the hash stays small and has no TTLs.
  bool Append(std::string_view field, std::string_view value, const HashLimits& limits);
  SetResult Set(std::string_view field, std::string_view value, const HashLimits& limits,
                int64_t expiry_ms = kNoExpiry);
  // The same, but an expiry stays.
  SetResult Update(std::string_view field, std::string_view value, const HashLimits& limits) {
    return Set(field, value, limits, kKeepExpiry);
  }
  // Takes the large form at once if that many fields to come ask for it.
  void Expect(uint64_t count, const HashLimits& limits);
  bool Erase(std::string_view field);

  // ---- expiry of single fields, in Unix milliseconds (hash_times.cc)
  int64_t ExpiryOf(std::string_view field) const;
  int64_t ExpiryOf(const uint8_t* element) const;
  uint64_t CountDue(int64_t now_ms) const;
  // Before fields are to get an expiry: as in Redis a small hash is a "listpackex" from then on, even if none does.
  // It is a change, so it invalidates cursors.
  void ExpectExpiries();
  // After ExpectExpiries.
  void SetExpiry(const ElementTree::Cursor& field, int64_t unix_ms);
  // False if the field had none.
  bool ClearExpiry(const ElementTree::Cursor& field);
  // Some field must have an expiry.
  void ShiftExpiries(int64_t ms);
  // Takes out fields whose time has come and returns their names: those of `wanted`, and up to `limit` others, earliest
  // first.
  std::vector<std::string> EraseDue(int64_t now_ms, size_t limit, std::span<const std::string_view> wanted = {});

 private:
  static constexpr int64_t kKeepExpiry = INT64_MIN, kUnknownMs = INT64_MIN;
  // Finding the earliest of the inline times takes a pass over all fields.
  static constexpr uint64_t kInlineTimesMax = 128;

  bool has_inline_times() const { return tree_.use() == ElementTree::Use::kHashWithTimes; }
  FieldExpiries* separate_times() const { return has_inline_times() ? nullptr : expiries_; }
  static const uint8_t* InlineTimeAt(const uint8_t* element) { return SkipPacked(SkipPacked(element)); }
  void OnInlineTimeChanged(int64_t old_ms, int64_t new_ms);
  // For a field whose time was `old_ms`. It calls OnInlineTimeChanged.
  void AppendInlineTime(int64_t old_ms, int64_t new_ms, PackBuffer& element);
  void SeparateInlineTimes();
  void BecomeLarge();
  bool OverwriteLongValue(const ElementTree::Cursor& field, std::string_view value);

  [[no_unique_address]] ElementTree tree_;
  // Inline times count from the middle of a period of 2^32 ms (50 days), so that most take four bytes. This is the number
  // of that period. It lies in what the tree leaves of its last word.
  uint16_t period_ = 0;
  union {
    FieldExpiries* expiries_ = nullptr;  // owned; null until a field gets an expiry
    // With inline times, the earliest of them. A command that changes many of them searches it only once, at its end.
    mutable int64_t first_ms_;
  };
};

static_assert(sizeof(Hash) == 32);

}  // namespace tessera::store
