#include "server/values/member_batch.h"

#include <algorithm>
#include <bit>
#include <numeric>

#include "server/store/text_order.h"

namespace tessera {
namespace {

// These limit the extra memory, and the time for which Fill blocks the loop.
constexpr uint64_t kBatchMembersMax = 32768;
constexpr size_t kBatchBytesMax = 1 << 20;

}  // namespace

MemberBatch::MemberBatch(uint64_t expected) { members_.reserve(std::min(expected, kBatchMembersMax)); }

bool MemberBatch::Add(std::string_view member, double score) {
  if (members_.size() == kBatchMembersMax || packed_.size() + member.size() > kBatchBytesMax) return false;
  members_.push_back({score, packed_.size()});
  store::AppendPacked(member, &packed_);
  return true;
}

// A counting sort by the first bits of the hashes leaves about one member in each bucket.
std::vector<MemberBatch::Hashed> MemberBatch::SortedByHash(const store::ElementTree& tree) const {
  const auto bits = static_cast<unsigned>(std::bit_width(members_.size() | 1));
  const auto bucket_of = [bits](uint64_t hash) { return hash >> (64 - bits); };
  std::vector<uint32_t> bounds((size_t{1} << bits) + 1);
  std::vector<uint64_t> hashes;
  hashes.reserve(members_.size());
  for (const Member& member : members_) {
    hashes.push_back(tree.HashOf(store::PackedAt(At(member.offset))));
    ++bounds[bucket_of(hashes.back())];
  }
  std::partial_sum(bounds.begin(), bounds.end(), bounds.begin());
  std::vector<Hashed> sorted(members_.size());
  for (size_t i = 0; i < members_.size(); ++i) sorted[--bounds[bucket_of(hashes[i])]] = {hashes[i], members_[i].offset};
  for (size_t i = 1; i < bounds.size(); ++i)
    if (bounds[i] - bounds[i - 1] > 1)
      std::ranges::sort(sorted.begin() + bounds[i - 1], sorted.begin() + bounds[i], {}, &Hashed::hash);
  if (std::ranges::adjacent_find(sorted, {}, &Hashed::hash) != sorted.end()) return {};
  return sorted;
}

bool MemberBatch::Fill(store::Set& set) const {
  store::ElementTree& tree = set.TreeToFill();
  const std::vector<Hashed> sorted = SortedByHash(tree);
  store::ElementTree::Appender appender(tree);
  for (const auto& [hash, offset] : sorted) appender.Add(hash, store::PackedAt(At(offset)));
  appender.Flush();
  return sorted.size() == members_.size();
}

bool MemberBatch::Fill(store::SortedSet& set) {
  if (SortedByHash(set.elements()).empty()) {
    set.BecomeLarge();
    return members_.empty();
  }
  const auto is_before = [this](const Member& a, const Member& b) {
    if (a.score != b.score) return a.score < b.score;
    return store::IsTextBefore(store::Unpack(At(a.offset)), store::Unpack(At(b.offset)));
  };
  // Servers write the members in order, from either end.
  if (is_before(members_.back(), members_.front())) std::ranges::reverse(members_);
  if (!std::ranges::is_sorted(members_, is_before)) std::ranges::sort(members_, is_before);
  store::SortedSet::Builder builder(set);
  for (const Member& member : members_) builder.PushBack(store::Unpack(At(member.offset)), member.score);
  builder.Finish({.entries_max = 0});
  return true;
}

}  // namespace tessera
