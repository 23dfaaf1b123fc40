// The value behind FT.SUGADD: strings with scores, found by prefix whatever their case.
//
// A sorted set with equal scores holds them in the order of their folded text, and makes copies O(1). Each member is
//   folded text, NUL, text, NUL, the score as a float, payload
//
// In RDB files: u count, then for each: s text and NUL, d score, s payload and NUL.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/resumable.h"
#include "server/store/sorted_set_object.h"
#include "server/values/type_descriptor.h"

namespace tessera::search {

extern const TypeDescriptor kSuggestionsType;

struct Suggestion {
  std::string text;  // without NUL
  float score = 0;
  std::string payload;
};

class SuggestionSet final : public ModuleValue {
 public:
  explicit SuggestionSet(uint32_t seed) : members_(std::make_unique<store::SortedSet>(seed)) {}
  static std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

  std::optional<Suggestion> Find(std::string_view text) const;
  void Put(const Suggestion& suggestion);
  bool Erase(std::string_view text);
  // The best `count` suggestions that begin with `prefix`, or with a text one edit away from it. Their scores are
  // lowered for distance and length, as in Redis.
  Resumable Complete(std::string_view prefix, bool fuzzy, size_t count, std::vector<Suggestion>& best) const;

  static const TypeDescriptor& Descriptor() { return kSuggestionsType; }
  const TypeDescriptor& descriptor() const override { return kSuggestionsType; }
  uint64_t size() const override { return members_->size(); }
  size_t MemoryBytes() const override { return sizeof *this + members_->MemoryBytes(); }
  size_t FreeEffort() const override { return members_->FreeEffort(); }
  std::unique_ptr<Object> Clone() const override;
  Object* Relocate(store::Relocator& relocator) override;
  SaveSteps Save() const override;
  CommandSteps SaveAsCommands(std::string_view key) const override;

 private:
  uint64_t RankFrom(std::string_view member) const;
  std::string_view MemberAt(uint64_t rank) const;
  std::string_view MemberFor(std::string_view text) const;  // empty if there is none

  std::unique_ptr<store::SortedSet> members_;
};

}  // namespace tessera::search
