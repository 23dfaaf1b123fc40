#include "server/proxy/cross_slot/needs.h"

#include <algorithm>

#include "protocol/ascii.h"
#include "protocol/request_writer.h"
#include "server/proxy/rules.h"

namespace tessera::proxy::cross_slot {
namespace {

using protocol::EqualsIgnoreCase;

uint64_t CountIn(std::string_view text) { return std::min(NumberIn(text), Excerpt::kCountMax); }

void AddEnd(std::string_view side, uint64_t count, Excerpt& excerpt) {
  (EqualsIgnoreCase(side, "LEFT") || EqualsIgnoreCase(side, "MIN") ? excerpt.head : excerpt.tail) += count;
}

// The number of a final COUNT option, which cannot stand before argv[first].
uint64_t FinalCount(Argv argv, size_t first, uint64_t otherwise) {
  return argv.size() >= first + 2 && EqualsIgnoreCase(argv[argv.size() - 2], "COUNT") ? CountIn(argv.back())
                                                                                      : otherwise;
}

void OnlyType(Argv /*argv*/, size_t /*index*/, Excerpt& /*excerpt*/) {}

template <uint64_t Excerpt::* kEnd>
void OneElement(Argv /*argv*/, size_t /*index*/, Excerpt& excerpt) {
  ++(excerpt.*kEnd);
}

template <uint64_t Excerpt::* kEnd>
void CountedElements(Argv argv, size_t /*index*/, Excerpt& excerpt) {
  excerpt.*kEnd += argv.size() > 2 ? CountIn(argv[2]) : 1;
}

template <size_t kKeyCountAt>
void PoppedElements(Argv argv, size_t /*index*/, Excerpt& excerpt) {
  const size_t side = kKeyCountAt + 1 + CountIn(argv[kKeyCountAt]);
  if (side < argv.size()) AddEnd(argv[side], FinalCount(argv, side + 1, 1), excerpt);
}

void TailOfSource(Argv /*argv*/, size_t index, Excerpt& excerpt) { excerpt.tail += index == 1; }

// LMOVEM ends with COUNT or EXACTLY, the count, and the order.
void MovedElements(Argv argv, size_t index, Excerpt& excerpt) {
  if (index == 1) AddEnd(argv[3], argv.size() >= 8 ? CountIn(argv[argv.size() - 2]) : 1, excerpt);
}

void MovedMembers(Argv argv, size_t index, Excerpt& excerpt) {
  if (index != 1) return;
  if (argv.size() < 6 || !EqualsIgnoreCase(argv[3], "BYSCORE")) return AddEnd(argv[3], FinalCount(argv, 4, 1), excerpt);
  excerpt.min = argv[4];
  excerpt.max = argv[5];
  excerpt.head = FinalCount(argv, 6, Excerpt::kCountMax);
}

// An option that is taken for a member does no harm.
template <size_t kFirst>
void NamedMembers(Argv argv, size_t /*index*/, Excerpt& excerpt) {
  excerpt.names.insert(excerpt.names.end(), argv.begin() + kFirst, argv.end());
}

size_t FindStreamOption(Argv argv, std::string_view option) {
  for (size_t i = 1; i + 1 < argv.size() && !EqualsIgnoreCase(argv[i], "STREAMS"); ++i) {
    if (EqualsIgnoreCase(argv[i], option)) return i;
    if (EqualsIgnoreCase(argv[i], "GROUP")) i += 2;
  }
  return 0;
}

void NamedGroups(Argv argv, size_t /*index*/, Excerpt& excerpt) {
  for (size_t at = 0; (at = FindStreamOption(argv, "GROUP")) != 0; argv = argv.subspan(at + 2))
    excerpt.names.push_back(argv[at + 1]);
}

// MAXCOUNT and MAXSIZE limit the reply over all streams.
bool SplitsByStream(const CommandRow& row, Argv argv) {
  std::vector<KeyPosition> keys;
  return FindRoutedKeys(row, argv, keys) && !keys.empty() && !HasStreamOption(argv, "MAXCOUNT") &&
         !HasStreamOption(argv, "MAXSIZE") &&
         protocol::RequestBytes(argv.first(static_cast<size_t>(keys[0].index))) <= kRepeatedBytesMax;
}

ExtendExcerpt ExtensionFor(const CommandRow& row) {
  switch (row.across.needs) {
    case Needs::kType:
      return OnlyType;
    case Needs::kFirstElement:
      return OneElement<&Excerpt::head>;
    case Needs::kLastElement:
      return OneElement<&Excerpt::tail>;
    case Needs::kFirstElements:
      return CountedElements<&Excerpt::head>;
    case Needs::kLastElements:
      return CountedElements<&Excerpt::tail>;
    case Needs::kPoppedElements:
      return row.has(kBlocking) ? &PoppedElements<2> : &PoppedElements<1>;  // a timeout comes first
    case Needs::kLastOfSource:
      return TailOfSource;
    case Needs::kMovedElements:
      return MovedElements;
    case Needs::kMovedMembers:
      return MovedMembers;
    case Needs::kMembers:
      return NamedMembers<2>;
    case Needs::kMovedMember:
      return NamedMembers<3>;
    case Needs::kStreamGroups:
      return NamedGroups;
    case Needs::kWholeValues:
    case Needs::kSortPatterns:
    case Needs::kFieldsets:
      break;
  }
  return nullptr;
}

}  // namespace

OrderUse OrderUseOf(const CommandRow& row) {
  if (row.args.size() > 1 && row.args[1].name == "cursor") return OrderUse::kCursor;
  if (row.group != Group::kSet && row.group != Group::kHash) return OrderUse::kNone;
  const auto has_tip = [&row](std::string_view tip) { return std::ranges::count(row.tips, tip) != 0; };
  if (has_tip("nondeterministic_output_order")) return OrderUse::kListing;
  return has_tip("nondeterministic_output") ? OrderUse::kDraw : OrderUse::kNone;
}

bool MayDraw(const CommandRow& row) {
  return !row.has(kUntouched) && OrderUseOf(row) != OrderUse::kCursor &&
         std::ranges::count(row.tips, "nondeterministic_output") != 0;
}

bool ListsElements(const CommandRow& row) {
  using enum Group;
  if (row.group == kList || row.group == kSet || row.group == kSortedSet)
    return row.has(kWrite) ? !row.has(kDenyOom) : !row.has(kFast) && !MayDraw(row);
  return (row.group == kHash || row.group == kGeo) && row.has(kReadOnly) && !row.has(kFast) && !MayDraw(row);
}

bool HasStreamOption(Argv argv, std::string_view option) { return FindStreamOption(argv, option) != 0; }

std::optional<std::string_view> ConsumerGroupOf(const CommandRow& row, Argv argv) {
  Excerpt excerpt;
  if (row.across.needs == Needs::kStreamGroups) NamedGroups(argv, 0, excerpt);
  return excerpt.names.empty() ? std::nullopt : std::optional(excerpt.names.back());
}

Need NeedOf(const CommandRow& row, Argv argv) {
  if (row.across.needs == Needs::kStreamGroups && !SplitsByStream(row, argv)) return {};
  return {ExtensionFor(row), row.across.owners_reply};
}

}  // namespace tessera::proxy::cross_slot
