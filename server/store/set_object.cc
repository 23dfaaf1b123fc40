#include "server/store/set_object.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "server/store/entry_block.h"
#include "server/store/relocator.h"

namespace tessera::store {
namespace {

size_t TextLength(int64_t value) {
  IntScratch scratch;
  return RenderInteger(value, scratch).size();
}

}  // namespace

Set::Set(Set&& other) noexcept : tree_(std::move(other.tree_)), form_(other.form_), has_expiries_(other.has_expiries_) {
  if (has_expiries_) {
    expiries_ = std::exchange(other.expiries_, nullptr);
  } else {
    new (&ints_) IntArray(std::move(other.ints_));
  }
}

Set::~Set() { has_expiries_ ? delete expiries_ : ints_.~IntArray(); }

std::string_view Set::encoding() const {
  switch (form_) {
    case Form::kIntset:
      return "intset";
    case Form::kListpack:
      return has_expiries_ ? "listpackex" : "listpack";
    case Form::kHashtable:
      return "hashtable";
  }
  return {};
}

std::unique_ptr<Object> Set::Clone() const {
  auto copy = std::make_unique<Set>(0);
  copy->tree_ = tree_.Clone();
  if (has_expiries_) {
    copy->AdoptExpiries(expiries_->Clone());
  } else {
    copy->ints_ = ints_.Clone();
  }
  copy->form_ = form_;
  return copy;
}

const FlatForm* Set::flat_form() const {
  constexpr auto kFlatten = [](const Object& object, std::string& out) {
    const auto& set = static_cast<const Set&>(object);
    out.push_back(static_cast<char>(set.form_));
    set.tree_.Flatten(out);
    if (set.has_expiries_) return set.expiries_->Flatten(out);
    for (size_t i = 0; i < set.ints_.size(); ++i) AppendVarint(out, static_cast<uint64_t>(set.ints_.At(i)));
  };
  constexpr auto kRestore = [](std::string_view flat) -> std::unique_ptr<Object> {
    auto set = std::make_unique<Set>(0);
    set->form_ = static_cast<Form>(flat[0]);
    flat = set->tree_.Restore(flat.substr(1));
    while (set->is_intset() && !flat.empty()) set->ints_.Insert(static_cast<int64_t>(TakeVarint(flat)));
    if (!flat.empty()) {
      set->AdoptExpiries(FieldExpiries(set->tree_.seed()));
      set->expiries_->Restore(flat);
    }
    return set;
  };
  static constexpr FlatForm kForm = {Type::kSet, "set", nullptr, kFlatten, kRestore};
  static constexpr FlatForm kFormWithExpiries = {Type::kSet, "set", &kMemberExpiry, kFlatten, kRestore};
  return some_expire() ? &kFormWithExpiries : &kForm;
}

Object* Set::Relocate(Relocator& relocator) {
  relocator.MoveTree(tree_);
  if (has_expiries_) {
    expiries_->Relocate(relocator);
    expiries_ = relocator.MoveObject(expiries_);
  } else {
    ints_.Relocate(relocator);
  }
  return relocator.MoveObject(this);
}

bool Set::Contains(std::string_view member) const {
  if (form_ == Form::kIntset) {
    const auto integer = ParseCanonicalInteger(member);
    return integer && ints_.Contains(*integer);
  }
  if (tree_.empty()) return false;
  PackBuffer packed;
  AppendPacked(member, &packed);
  return tree_.Find(packed).valid();
}

bool Set::Contains(const Unpacked& member) const {
  if (form_ == Form::kIntset) return member.is_integer() && ints_.Contains(member.integer);
  if (tree_.empty()) return false;
  PackBuffer packed;
  AppendRepacked(member, &packed);
  return tree_.Find(packed).valid();
}

Unpacked Set::At(uint64_t index) const {
  if (form_ == Form::kIntset) return {.form = Unpacked::Form::kInteger, .integer = ints_.At(index)};
  return tree_.At(index).value();
}

[[gnu::flatten]] Unpacked Set::Walk::value() const {
  if (set_.form_ != Form::kIntset) return at_.value();
  return {.form = Unpacked::Form::kInteger, .integer = set_.ints_.At(index_)};
}

[[gnu::flatten]] Set::Some::Some(Walk& walk) {
  for (; count_ < ElementTree::kTogether && walk.valid(); ++count_, walk.Next()) {
    if (walk.set_.form_ == Form::kIntset) {
      AppendPackedInteger(walk.set_.ints_.At(walk.index_), &numbers_[count_]);
      packed_[count_] = numbers_[count_];
    } else {
      packed_[count_] = walk.at_.bytes();
    }
  }
}

uint32_t Set::Finder::Contains(const Some& members, uint32_t wanted) {
  if (set_->form_ != Form::kIntset) return tree_.Contains(members.packed_, wanted);
  uint32_t found = 0;
  for (uint32_t left = wanted; left != 0; left &= left - 1) {
    const int i = std::countr_zero(left);
    const Unpacked member = members[i];
    found |= uint32_t{member.is_integer() && set_->ints_.Contains(member.integer, intset_hint_)} << i;
  }
  return found;
}

void Set::Walk::Next() {
  if (set_.form_ == Form::kIntset) {
    ++index_;
  } else {
    at_.Next();
  }
}

void Set::Become(Form form) {
  if (form_ == Form::kIntset) {
    for (size_t i = 0; i < ints_.size(); ++i) {
      PackBuffer packed;
      AppendPackedInteger(ints_.At(i), &packed);
      tree_.Add(packed);
    }
    ints_.Clear();
  }
  form_ = form;
  if (form == Form::kHashtable) tree_.SetLimited();
}

void Set::Begin(std::string_view first, uint64_t count, const SetLimits& limits) {
  if (count <= limits.intset_entries_max && ParseCanonicalInteger(first)) return;
  Become(count <= limits.listpack_entries_max ? Form::kListpack : Form::kHashtable);
}

void Set::Expect(uint64_t count, const SetLimits& limits) {
  if (form_ == Form::kIntset ? count > limits.intset_entries_max
                             : form_ == Form::kListpack && count > limits.listpack_entries_max) {
    Become(Form::kHashtable);
  }
}

bool Set::LongestIntegerFits(const SetLimits& limits) const {
  if (form_ != Form::kIntset || ints_.size() == 0) return true;
  return std::max(TextLength(ints_.At(0)), TextLength(ints_.At(ints_.size() - 1))) <= limits.listpack_value_bytes_max;
}

bool Set::Add(std::string_view member, const SetLimits& limits) { return Add(UnpackedText(member), limits); }

bool Set::Add(const Unpacked& member, const SetLimits& limits) {
  if (form_ == Form::kIntset && member.is_integer()) {
    if (!ints_.Insert(member.integer)) return false;
    if (ints_.size() > limits.intset_entries_max) Become(Form::kHashtable);
    return true;
  }
  PackBuffer packed;
  AppendRepacked(member, &packed);
  const ElementTree::Cursor found = tree_.Find(packed);
  if (found.valid()) return false;
  form_ == Form::kHashtable ? tree_.Insert(found, packed) : AddPacked(member, packed, limits);
  return true;
}

void Set::AddNew(const Unpacked& member, const SetLimits& limits) {
  if (form_ == Form::kIntset && member.is_integer()) return static_cast<void>(Add(member, limits));
  PackBuffer packed;
  AppendRepacked(member, &packed);
  AddPacked(member, packed, limits);
}

void Set::AddPacked(const Unpacked& member, PackedBytes packed, const SetLimits& limits) {
  if (form_ != Form::kHashtable) {
    const size_t length = member.is_integer() ? TextLength(member.integer) : member.text.size();
    const bool fits = size() < limits.listpack_entries_max && length <= limits.listpack_value_bytes_max &&
                      LongestIntegerFits(limits) && !tree_.Outgrows(length);
    if (!fits) {
      Become(Form::kHashtable);
    } else if (form_ == Form::kIntset) {
      Become(Form::kListpack);
    }
  }
  tree_.Add(packed);
}

bool Set::Erase(std::string_view member) {
  const auto integer = ParseCanonicalInteger(member);
  if (form_ == Form::kIntset) return integer && ints_.Erase(*integer);
  PackBuffer packed;
  AppendPacked(member, &packed);
  const ElementTree::Cursor found = tree_.Find(packed);
  if (!found.valid()) return false;
  if (has_expiries_) (void)expiries_->Clear(packed);
  tree_.Erase(found);
  return true;
}

void Set::ChooseFormAnew(const SetLimits& limits) {
  Set fresh(tree_.seed());
  if (form_ != Form::kIntset) fresh.Become(Form::kListpack);  // numbers go back to an intset only from one
  for (Walk walk(*this); walk.valid(); walk.Next()) fresh.AddNew(walk.value(), limits);
  tree_ = std::move(fresh.tree_);
  if (!has_expiries_) ints_ = std::move(fresh.ints_);
  form_ = fresh.form_;
}

void Set::AdoptExpiries(FieldExpiries expiries) {
  ints_.~IntArray();
  expiries_ = new FieldExpiries(std::move(expiries));
  has_expiries_ = true;
}

int64_t Set::ExpiryOf(std::string_view member) const {
  if (!has_expiries_) return kNoExpiry;
  PackBuffer packed;
  AppendPacked(member, &packed);
  return expiries_->Of(packed);
}

bool Set::SetExpiry(std::string_view member, int64_t unix_ms, const SetLimits& limits) {
  if (ExpiryOf(member) == unix_ms) return false;
  if (form_ == Form::kIntset)
    Become(size() <= limits.listpack_entries_max && LongestIntegerFits(limits) ? Form::kListpack : Form::kHashtable);
  if (!has_expiries_) AdoptExpiries(FieldExpiries(tree_.seed()));
  PackBuffer packed;
  AppendPacked(member, &packed);
  if (unix_ms == kNoExpiry) return expiries_->Clear(packed);
  expiries_->Set(packed, unix_ms);
  return true;
}

}  // namespace tessera::store
