#include "server/frontend/prefetch.h"

#include <algorithm>
#include <span>
#include <string_view>
#include <vector>

namespace tessera {
namespace {

using Fetched = ReadBuffers::Fetched;

// The commands are all about this key. They name a field or a member right behind it, or behind a score.
[[gnu::noinline]] void PrefetchOfOneKey(const store::Database& db, const store::KeyRef& key,
                                        std::span<const std::vector<std::string_view>> commands) {
  const store::EntryRef entry = db.Peek(key);
  const store::Object* object = entry ? entry.object() : nullptr;
  if (object == nullptr) return;
  const bool scored = object->type() == store::Type::kZset;
  std::string_view elements[store::kPrefetchMax];
  size_t count = 0;
  for (const auto& words : commands)
    if (words.size() > 2) elements[count++] = scored ? words.back() : words[2];
  object->Prefetch({elements, count});
}

}  // namespace

[[gnu::flatten]] void PrefetchBuckets(const store::Keyspace& keyspace, int db, ReadBuffers& room) {
  if (room.fetched != Fetched::kNothing) return;
  room.fetched = Fetched::kBuckets;
  for (size_t i = 0; i < room.count; ++i)
    room.keys[i] = room.batch[i].size() > 1 ? keyspace.Prepare(room.batch[i][1]) : store::KeyRef();
  for (size_t i = 0; i < room.count; ++i)
    if (room.keys[i].ready()) keyspace.db(db).PrefetchBucket(room.keys[i]);
}

[[gnu::flatten]] void PrefetchEntries(const store::Keyspace& keyspace, int db, ReadBuffers& room) {
  if (room.fetched != Fetched::kBuckets) return;
  room.fetched = Fetched::kEntries;
  for (size_t i = 0; i < room.count; ++i)
    if (room.keys[i].ready()) keyspace.db(db).PrefetchEntry(room.keys[i]);
}

void PrefetchElements(const store::Keyspace& keyspace, int db, const ReadBuffers& room, size_t first) {
  const size_t last = std::min(first + store::kPrefetchMax, room.count);
  for (size_t end = first; first < last; first = end) {
    while (end < last && room.keys[end].hash() == room.keys[first].hash()) ++end;
    if (end - first > 1 && room.keys[first].ready())
      PrefetchOfOneKey(keyspace.db(db), room.keys[first], std::span(room.batch).subspan(first, end - first));
  }
}

}  // namespace tessera
