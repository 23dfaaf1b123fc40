// Builds a sorted set, or its index, from elements that are in order already. The time is linear in their number.
#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>
#include <vector>

#include "server/store/sorted_set_object.h"

namespace tessera::store {

// Collects the elements of the index in buckets, by the first bits of their hashes. The leaves of the index are
// unsorted inside, so that is all the sorting they need.
class SortedSet::IndexBuilder {
 public:
  explicit IndexBuilder(SortedSet& set)
      : set_(set),
        shift_(32 - std::min(32, static_cast<int>(std::bit_width(set.size() / 2)))),
        last_in_bucket_(size_t{1} << (32 - shift_), kNone) {
    entries_.reserve(set.size() + 1);
  }

  // `ties` are all elements of one score.
  void Add(std::span<const uint8_t* const> ties) {
    const bool need_locators = ties.size() > kTiesMax;
    IntScratch scratch;
    if (need_locators && set_.index_->sample.empty())
      set_.index_->sample = MemberOf(ties[ties.size() / 2]).Text(scratch);
    for (size_t i = 0; i < ties.size(); ++i) {
      const uint32_t hash = set_.HashOf(PackedMember(ties[i]));
      entries_.push_back({bytes_.size(), std::exchange(last_in_bucket_[uint64_t{hash} >> shift_], entries_.size())});
      AppendPackedInteger(static_cast<int32_t>(hash), &bytes_);
      bytes_.append(PackedAt(ties[i]));
      if (need_locators) {
        AppendLocatorOf(ties, i);
      } else {
        AppendPackedBytes({}, &bytes_);
      }
    }
  }

  void Finish() {
    entries_.push_back({bytes_.size(), kNone});
    ElementTree::Appender appender(*set_.index_);
    for (uint64_t bucket = 0; bucket < last_in_bucket_.size(); ++bucket) {
      for (size_t i = last_in_bucket_[bucket]; i != kNone; i = entries_[i].previous) {
        const size_t begin = entries_[i].offset, end = entries_[i + 1].offset;
        appender.Add(bucket << shift_ << 32, bytes_.view().substr(begin, end - begin));
      }
    }
    appender.Flush();
  }

 private:
  static constexpr size_t kNone = SIZE_MAX;
  struct Entry {
    size_t offset;    // in `bytes_`
    size_t previous;  // in the same bucket
  };

  void AppendLocatorOf(std::span<const uint8_t* const> ties, size_t i) {
    IntScratch scratch, other_scratch;
    const std::string_view member = MemberOf(ties[i]).Text(scratch);
    const auto shared_with = [&](size_t other) {
      return other < ties.size() ? CommonPrefix(member, MemberOf(ties[other]).Text(other_scratch)) : 0;
    };
    AppendLocator(
        member, set_.index_->sample, [&] { return std::max(shared_with(i - 1), shared_with(i + 1)); }, &bytes_);
  }

  SortedSet& set_;
  const int shift_;  // from a hash to its bucket
  std::vector<size_t> last_in_bucket_;
  std::vector<Entry> entries_;
  PackBuffer bytes_;
};

void SortedSet::BecomeLarge() {
  if (index_ != nullptr) return;
  index_ = std::make_unique<Index>(ElementTree::Use::kSortedSetIndex, sorted_.seed());
  index_->SetLimited();
  IndexBuilder builder(*this);
  std::vector<const uint8_t*> ties;
  for (auto at = sorted_.Begin(); at.valid(); ties.clear()) {
    const double score = ScoreOf(at.element());
    for (; at.valid() && ScoreOf(at.element()) == score; at.Next()) ties.push_back(at.element());
    builder.Add(ties);
  }
  builder.Finish();
}

void SortedSet::Builder::PushBack(const Unpacked& member, double score) {
  PackBuffer element;
  AppendPackedDouble(score, &element);
  AppendRepacked(member, &element);
  appender_.Add(OrderKey(score), element);
}

void SortedSet::Builder::Finish(const SortedSetLimits& limits) {
  appender_.Flush();
  ElementTree& sorted = set_.sorted_;
  const auto is_long = [&limits](const uint8_t* element, const uint8_t* /*end*/) {
    IntScratch scratch;
    return MemberOf(element).Text(scratch).size() > limits.value_bytes_max;
  };
  if (sorted.count() > limits.entries_max || sorted.FindIf(is_long).valid()) return set_.BecomeLarge();

  // As in Redis, a zero loses its sign in a small sorted set.
  std::vector<uint64_t> signed_zeros;
  for (auto at = set_.FromScore(0); at.valid() && ScoreOf(at.element()) == 0; at.Next())
    if (std::signbit(ScoreOf(at.element()))) signed_zeros.push_back(at.rank());
  for (const uint64_t rank : signed_zeros) {
    const auto at = sorted.At(rank);
    PackBuffer element;
    AppendPackedDouble(0, &element);
    element.append(PackedMember(at.element()));
    sorted.Replace(at, element);
  }
}

uint64_t SortedSet::CopyEffort(RankRange range, const SortedSetLimits& limits) const {
  // Removing an element from a clone costs about as much as adding so many to a new set.
  constexpr uint64_t kRemovalCost = 8;
  const bool stays_large = index_ != nullptr && range.count() > limits.entries_max;
  return stays_large ? std::min((size() - range.count()) * kRemovalCost, range.count()) : range.count();
}

std::unique_ptr<SortedSet> SortedSet::CopyOfRange(RankRange range, const SortedSetLimits& limits) const {
  if (CopyEffort(range, limits) < range.count()) {
    std::unique_ptr<SortedSet> clone(static_cast<SortedSet*>(Clone().release()));
    clone->EraseRange({range.last, size()});
    clone->EraseRange({0, range.first});
    return clone;
  }
  auto copy = std::make_unique<SortedSet>(sorted_.seed());
  Builder builder(*copy);
  auto at = sorted_.At(range.first);
  for (uint64_t left = range.count(); left > 0; --left, at.Next()) builder.PushBack(at);
  builder.Finish(limits);
  return copy;
}

}  // namespace tessera::store
