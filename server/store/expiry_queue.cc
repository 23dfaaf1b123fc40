#include "server/store/expiry_queue.h"

#include <compare>

namespace tessera::store {
namespace {

struct QueueEntry {
  QueueEntry(int64_t time_ms, PackedBytes packed_name) : unix_ms(time_ms), name(packed_name) {
    AppendPackedInteger(unix_ms, &bytes);
    bytes.append(name);
  }
  // Whether the element comes before this entry or after it.
  std::strong_ordering OrderOf(const uint8_t* element) const {
    const int64_t element_ms = UnpackInteger(element);
    return element_ms != unix_ms ? element_ms <=> unix_ms : PackedAt(SkipPacked(element)) <=> name;
  }
  uint64_t key() const { return static_cast<uint64_t>(unix_ms); }

  int64_t unix_ms;
  PackedBytes name;
  PackBuffer bytes;
};

}  // namespace

uint64_t ExpiryQueue::CountBefore(int64_t unix_ms) const {
  const auto is_earlier = [unix_ms](const uint8_t* element) { return UnpackInteger(element) < unix_ms; };
  return tree_.LowerBound(static_cast<uint64_t>(unix_ms), is_earlier).rank();
}

void ExpiryQueue::Move(PackedBytes name, int64_t from_ms, int64_t to_ms) {
  if (from_ms != kNoExpiry) {
    const QueueEntry old(from_ms, name);
    const auto not_after = [&old](const uint8_t* element) { return std::is_lteq(old.OrderOf(element)); };
    if (const auto found = tree_.FindSorted(old.key(), not_after, old.bytes); found.valid()) tree_.Erase(found);
  }
  if (to_ms == kNoExpiry) return;
  const QueueEntry added(to_ms, name);
  bool exists = false;
  const auto place = tree_.Seek(added.key(), [&](const uint8_t* element) {
    const std::strong_ordering order = added.OrderOf(element);
    exists |= std::is_eq(order);
    return std::is_lteq(order);
  });
  if (!exists) tree_.Insert(place, added.bytes);
}

void ExpiryQueue::MoveText(std::string_view name, int64_t from_ms, int64_t to_ms) {
  PackBuffer packed;
  AppendPacked(name, &packed);
  Move(packed, from_ms, to_ms);
}

std::string ExpiryQueue::Pop() {
  const ElementTree::Cursor first = tree_.Begin();
  STORE_CHECK(first.valid());
  IntScratch scratch;
  std::string name(Unpack(SkipPacked(first.element())).Text(scratch));
  tree_.Erase(first);
  return name;
}

}  // namespace tessera::store
