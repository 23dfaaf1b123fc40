#include "server/search/suggestions/suggestion_set.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numeric>
#include <utility>

#include "protocol/number.h"
#include "server/search/engine/text.h"
#include "server/store/check.h"
#include "server/store/relocator.h"

namespace tessera::search {
namespace {

constexpr uint64_t kSuggestionsPerStep = 256;
constexpr float kExactMatchScore = 2147483648.0F;

std::string MemberStart(std::string_view text) { return FoldCaseFully(text) + '\0' + std::string(text) + '\0'; }

Suggestion SuggestionIn(std::string_view member) {
  Suggestion suggestion;
  member.remove_prefix(member.find('\0') + 1);
  suggestion.text = member.substr(0, member.find('\0'));
  member.remove_prefix(suggestion.text.size() + 1);
  STORE_CHECK(member.size() >= sizeof suggestion.score);
  std::memcpy(&suggestion.score, member.data(), sizeof suggestion.score);
  suggestion.payload = member.substr(sizeof suggestion.score);
  return suggestion;
}

std::string_view FirstCharacter(std::string_view text) {
  size_t size = 1;
  while (size < text.size() && (text[size] & 0xc0) == 0x80) ++size;
  return text.substr(0, size);
}

struct PrefixMatch {
  int edits = 0;           // to the closest beginning of the text
  size_t hopeless_at = 0;  // if not 0, no text that begins with so many of these bytes matches
};

PrefixMatch MatchPrefix(std::span<const std::string_view> prefix, std::string_view text, int edits_max) {
  std::vector<int> distances(prefix.size() + 1);
  std::iota(distances.begin(), distances.end(), 0);
  PrefixMatch match = {.edits = distances.back()};
  for (size_t at = 0; at < text.size();) {
    const std::string_view character = FirstCharacter(text.substr(at));
    at += character.size();
    int diagonal = distances[0]++;
    for (size_t i = 1; i < distances.size(); ++i) {
      const int replaced = diagonal + (prefix[i - 1] == character ? 0 : 1);
      diagonal = distances[i];
      distances[i] = std::min({replaced, distances[i] + 1, distances[i - 1] + 1});
    }
    match.edits = std::min(match.edits, distances.back());
    if (*std::min_element(distances.begin(), distances.end()) <= edits_max) continue;
    if (match.edits > edits_max) match.hopeless_at = at;
    break;
  }
  return match;
}

std::string WithoutFinalNul(std::string text) {
  if (text.ends_with('\0')) text.pop_back();
  return text;
}

}  // namespace

uint64_t SuggestionSet::RankFrom(std::string_view member) const {
  const store::LexRange range = {.min = {.text = member}, .max = {.kind = store::LexBound::Kind::kLast}};
  const store::RankRange ranks = members_->InMembers(range, store::SortedSet::From::kLowest);
  return ranks.empty() ? size() : ranks.first;
}

std::string_view SuggestionSet::MemberAt(uint64_t rank) const {
  return rank < size() ? store::SortedSet::MemberOf(members_->elements().At(rank).element()).text : "";
}

std::string_view SuggestionSet::MemberFor(std::string_view text) const {
  if (text.find('\0') != std::string_view::npos) return {};
  const std::string start = MemberStart(text);
  const std::string_view member = MemberAt(RankFrom(start));
  return member.starts_with(start) ? member : "";
}

std::optional<Suggestion> SuggestionSet::Find(std::string_view text) const {
  const std::string_view member = MemberFor(text);
  return member.empty() ? std::nullopt : std::optional(SuggestionIn(member));
}

bool SuggestionSet::Erase(std::string_view text) {
  const std::string member(MemberFor(text));
  return !member.empty() && members_->Erase(member);
}

void SuggestionSet::Put(const Suggestion& suggestion) {
  Erase(suggestion.text);
  std::string member = MemberStart(suggestion.text);
  member.append(reinterpret_cast<const char*>(&suggestion.score), sizeof suggestion.score);
  members_->Set(member + suggestion.payload, 0, {});
}

Resumable SuggestionSet::Complete(std::string_view prefix, bool fuzzy, size_t count,
                                  std::vector<Suggestion>& best) const {
  const std::string folded = FoldCaseFully(prefix);
  std::vector<std::string_view> characters;
  for (size_t at = 0; at < folded.size(); at += characters.back().size())
    characters.push_back(FirstCharacter(std::string_view(folded).substr(at)));

  Every every(kSuggestionsPerStep);
  // Until the end, `best` is a heap with the worst on top.
  const auto better = [](const Suggestion& a, const Suggestion& b) {
    return a.score != b.score ? a.score > b.score : a.text < b.text;
  };
  for (auto at = members_->elements().At(fuzzy ? 0 : RankFrom(folded)); at.valid();) {
    if (every.IsDue()) co_yield {};
    const std::string_view member = store::SortedSet::MemberOf(at.element()).text;
    const std::string_view text = member.substr(0, member.find('\0'));
    if (!fuzzy && !text.starts_with(folded)) break;
    const PrefixMatch match = fuzzy ? MatchPrefix(characters, text, 1) : PrefixMatch();
    if (match.hopeless_at != 0) {
      const uint64_t beyond = RankFrom(std::string(text.substr(0, match.hopeless_at)) + '\xff');
      at = members_->elements().At(std::max(beyond, at.rank() + 1));
      continue;
    }
    at.Next();
    if (match.edits > 1) continue;
    Suggestion found = SuggestionIn(member);
    const double extra = std::abs(static_cast<double>(text.size()) - static_cast<double>(folded.size()));
    found.score = text == folded
                      ? kExactMatchScore
                      : static_cast<float>(found.score * std::exp(-2.0 * match.edits) / std::sqrt(1 + extra));
    best.push_back(std::move(found));
    std::push_heap(best.begin(), best.end(), better);
    if (best.size() <= count) continue;
    std::pop_heap(best.begin(), best.end(), better);
    best.pop_back();
  }
  for (Resumable sort = SortInSteps(best, better); sort.Next();) co_yield {};
}

std::unique_ptr<store::Object> SuggestionSet::Clone() const {
  auto copy = std::make_unique<SuggestionSet>(0);
  copy->members_.reset(static_cast<store::SortedSet*>(members_->Clone().release()));
  return copy;
}

store::Object* SuggestionSet::Relocate(store::Relocator& relocator) {
  members_.reset(static_cast<store::SortedSet*>(members_.release()->Relocate(relocator)));
  return relocator.MoveObject(this);
}

ModuleValue::SaveSteps SuggestionSet::Save() const {
  return [this, rank = uint64_t{0}](ModulePayload& out) mutable {
    if (rank == 0) out.AddUnsigned(size());
    for (const uint64_t end = std::min(size(), rank + kSuggestionsPerStep); rank < end; ++rank) {
      const Suggestion suggestion = SuggestionIn(MemberAt(rank));
      out.AddString(suggestion.text + '\0');
      out.AddDouble(suggestion.score);
      out.AddString(suggestion.payload + '\0');
    }
    return rank < size();
  };
}

ModuleValue::CommandSteps SuggestionSet::SaveAsCommands(std::string_view key) const {
  return [this, key = std::string(key), rank = uint64_t{0}](const Emit& emit) mutable {
    for (const uint64_t end = std::min(size(), rank + kSuggestionsPerStep); rank < end; ++rank) {
      const Suggestion suggestion = SuggestionIn(MemberAt(rank));
      const std::string score = protocol::DoubleText(suggestion.score);
      const std::string_view command[] = {"FT.SUGADD", key, suggestion.text, score, "PAYLOAD", suggestion.payload};
      emit(std::span(command).first(suggestion.payload.empty() ? 4 : 6));
    }
    return rank < size();
  };
}

std::unique_ptr<ModuleValue> SuggestionSet::Load(ModulePayload& payload, int version) {
  const uint64_t count = payload.TakeUnsigned();
  if (count == 0 || count > payload.size()) return nullptr;
  // Version 2 may add a number to each entry, which suggestions do not use.
  const bool has_numbers = version >= 2 && payload.size() == 4 * count;
  auto set = std::make_unique<SuggestionSet>(static_cast<uint32_t>(reinterpret_cast<uintptr_t>(&payload) >> 4));
  for (uint64_t i = 0; i < count; ++i) {
    Suggestion suggestion;
    suggestion.text = WithoutFinalNul(payload.TakeString());
    const double score = payload.TakeDouble();
    if (version >= 1) suggestion.payload = WithoutFinalNul(payload.TakeString());
    if (has_numbers) payload.TakeUnsigned();
    suggestion.score = static_cast<float>(score);
    if (!payload.ok() || std::isnan(score) || suggestion.text.empty() ||
        suggestion.text.find('\0') != std::string::npos)
      return nullptr;
    set->Put(suggestion);
  }
  return set;
}

}  // namespace tessera::search
