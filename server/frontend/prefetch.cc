#include "server/frontend/prefetch.h"

#include "server/frontend/request_reader.h"

namespace tessera {
namespace {

static_assert(kCommandsAhead <= store::kPrefetchMax);

// The commands are all about this key. They name a field or a member right behind it, or behind a score.
[[gnu::noinline]] void PrefetchElements(const store::Database& db, const store::KeyRef& key,
                                        std::span<const std::vector<std::string_view>> commands) {
  const store::EntryRef entry = db.Peek(key);
  const store::Object* object = entry ? entry.object() : nullptr;
  if (object == nullptr) return;
  const bool scored = object->type() == store::Type::kZset;
  std::string_view elements[kCommandsAhead];
  size_t count = 0;
  for (const auto& words : commands)
    if (words.size() > 2) elements[count++] = scored ? words.back() : words[2];
  object->Prefetch({elements, count});
}

}  // namespace

[[gnu::flatten]] void Prefetch(const store::Keyspace& keyspace, int db,
                               std::span<const std::vector<std::string_view>> commands, std::span<store::KeyRef> keys) {
  const size_t count = commands.size();
  for (size_t i = 0; i < count; ++i)
    keys[i] = commands[i].size() > 1 ? keyspace.Prepare(commands[i][1]) : store::KeyRef();
  keyspace.db(db).Prefetch(keys.first(count));
  for (size_t first = 0, end = 0; first < count; first = end) {
    while (end < count && keys[end].hash() == keys[first].hash()) ++end;
    if (end - first > 1 && keys[first].ready())
      PrefetchElements(keyspace.db(db), keys[first], commands.subspan(first, end - first));
  }
}

}  // namespace tessera
