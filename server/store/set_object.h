// Sets, in one of three forms as in Redis 7.2: sorted numbers ("intset"), an element tree in order of insertion while
// small ("listpack") or by hash ("hashtable"). A form is left for a larger one only.
// Members may expire one by one (Redis 8.12). Such a set is no intset, so it keeps the times in place of the numbers.
#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "server/store/element_tree.h"
#include "server/store/field_expiries.h"
#include "server/store/int_array.h"

namespace tessera::store {

// set-max-intset-entries, set-max-listpack-entries, set-max-listpack-value.
struct SetLimits {
  uint64_t intset_entries_max = 512;
  uint64_t listpack_entries_max = 128;
  uint64_t listpack_value_bytes_max = 64;
};

class Set final : public Object {
 public:
  explicit Set(uint32_t seed) : tree_(ElementTree::Use::kSet, seed), ints_() {}
  Set(Set&& other) noexcept;
  ~Set() override;

  Type type() const override { return Type::kSet; }
  std::string_view encoding() const override;
  uint64_t size() const override { return form_ == Form::kIntset ? ints_.size() : tree_.count(); }
  size_t MemoryBytes() const override {
    return sizeof(*this) + tree_.MemoryBytes() +
           (has_expiries_ ? sizeof(*expiries_) + expiries_->MemoryBytes() : ints_.MemoryBytes());
  }
  void Prefetch(std::span<const std::string_view> elements) const override { tree_.Prefetch(elements); }
  size_t FreeEffort() const override { return 1 + tree_.FreeEffort() + (has_expiries_ ? expiries_->FreeEffort() : 0); }
  int64_t FirstElementExpiryMs() const override { return has_expiries_ ? expiries_->FirstMs() : kNoExpiry; }
  const Feature* feature() const override { return some_expire() ? &kMemberExpiry : nullptr; }
  std::unique_ptr<Object> Clone() const override;
  Object* Relocate(Relocator& relocator) override;
  const FlatForm* flat_form() const override;

  bool Contains(std::string_view member) const;
  bool Contains(const Unpacked& member) const;
  // `index` < size(); every member has exactly one, until the next change.
  Unpacked At(uint64_t index) const;

  class Some;
  class Finder;
  // Members in the order they are kept in; valid until the next change.
  class Walk {
   public:
    explicit Walk(const Set& set) : set_(set), at_(set.tree_.Begin()) {}
    bool valid() const { return set_.form_ == Form::kIntset ? index_ < set_.ints_.size() : at_.valid(); }
    Unpacked value() const;
    void Next();

   private:
    friend class Some;
    const Set& set_;
    size_t index_ = 0;
    ElementTree::Cursor at_;
  };
  // The next members of a walk, to be looked up elsewhere together. Valid as long as the walk.
  class Some {
   public:
    explicit Some(Walk& walk);  // moves it on
    uint32_t all() const { return (1u << count_) - 1; }
    Unpacked operator[](int i) const { return Unpack(reinterpret_cast<const uint8_t*>(packed_[i].data())); }

   private:
    friend class Finder;
    size_t count_ = 0;
    PackedBytes packed_[ElementTree::kTogether];
    PackBuffer numbers_[ElementTree::kTogether];  // of an intset
  };
  // Looks up the members of other sets in this one; valid until it changes.
  class Finder {
   public:
    explicit Finder(const Set& set) : set_(&set), tree_(set.tree_) {}
    // Those of `wanted`, a bit for each member, that are here.
    uint32_t Contains(const Some& members, uint32_t wanted);

   private:
    const Set* set_;
    ElementTree::Finder tree_;
    size_t intset_hint_ = 0;
  };
  // SSCAN: visits members from `position` on and returns the next one, 0 at the end; small sets are visited whole.
  template <typename Visit>
  uint64_t Scan(uint64_t position, Visit visit) const {
    if (!is_intset()) {
      return tree_.ScanLeaf(position, [&](const uint8_t* element) { visit(Unpack(element)); });
    }
    for (Walk walk(*this); walk.valid(); walk.Next()) visit(walk.value());
    return 0;
  }

  // False when it was there already.
  bool Add(std::string_view member, const SetLimits& limits);
  bool Add(const Unpacked& member, const SetLimits& limits);
  // A member that is not there.
  void AddNew(const Unpacked& member, const SetLimits& limits);
  bool Erase(std::string_view member);
  // As if the members had just been added to an empty set, one that holds text unless this is an intset.
  void ChooseFormAnew(const SetLimits& limits);
  // An empty set chooses its form by the first of `count` members to come.
  void Begin(std::string_view first, uint64_t count, const SetLimits& limits);
  // Takes the large form at once if `count` members to come ask for it.
  void Expect(uint64_t count, const SetLimits& limits);
  bool is_large() const { return form_ == Form::kHashtable; }
  // For an ElementTree::Appender. The set must be large and empty.
  ElementTree& TreeToFill() {
    STORE_CHECK(is_large() && tree_.empty());
    return tree_;
  }

  // ---- expiry of single members, in Unix milliseconds
  bool some_expire() const { return has_expiries_ && expiries_->count() > 0; }
  bool HasDue(int64_t now_ms) const { return some_expire() && expiries_->FirstMs() < now_ms; }
  uint64_t CountDue(int64_t now_ms) const { return has_expiries_ ? expiries_->CountBefore(now_ms) : 0; }
  int64_t ExpiryOf(std::string_view member) const;
  // The member must exist. kNoExpiry removes its expiry. Returns whether the expiry has changed.
  bool SetExpiry(std::string_view member, int64_t unix_ms, const SetLimits& limits);
  // Some member must have an expiry.
  void ShiftExpiries(int64_t ms) { expiries_->Shift(ms); }
  std::vector<std::string> EraseDue(int64_t now_ms, size_t limit, std::span<const std::string_view> wanted = {}) {
    return EraseDueElements(*this, has_expiries_ ? expiries_ : nullptr, now_ms, limit, wanted);
  }

 private:
  enum class Form : uint8_t { kIntset, kListpack, kHashtable };
  bool is_intset() const { return form_ == Form::kIntset; }

  void Become(Form form);
  void AdoptExpiries(FieldExpiries expiries);
  void AddPacked(const Unpacked& member, PackedBytes packed, const SetLimits& limits);
  bool LongestIntegerFits(const SetLimits& limits) const;

  [[no_unique_address]] ElementTree tree_;  // kListpack, kHashtable
  Form form_ : 2 = Form::kIntset;           // in what the tree leaves of its last word
  bool has_expiries_ : 1 = false;
  union {
    IntArray ints_;            // empty unless kIntset
    FieldExpiries* expiries_;  // owned, if has_expiries_
  };
};

static_assert(sizeof(Set) == 32);

}  // namespace tessera::store
