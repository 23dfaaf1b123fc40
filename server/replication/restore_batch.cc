#include "server/replication/restore_batch.h"

#include <algorithm>
#include <utility>

#include "protocol/reply_writer.h"
#include "server/execution/offload/work.h"
#include "server/values/value_walk.h"

namespace tessera {

RestoreBatch::RestoreBatch(store::Keyspace& keyspace, const Form& form, uint64_t long_work,
                           protocol::ByteShare::Total memory_bound)
    : keyspace_(keyspace), form_(form), long_work_(long_work) {
  memory_bound_.CountIn(std::move(memory_bound));
}

RestoreBatch::~RestoreBatch() {
  for (const Clone& clone : clones_)
    if (clone.held != nullptr) keyspace_.Release(clone.held);
}

void RestoreBatch::Add(store::EntryRef entry) {
  // A TTL of 0 would mean for ever.
  const int64_t ttl_ms = entry.has_expiry() ? std::max<int64_t>(entry.expiry_ms() - keyspace_.now_ms(), 1) : 0;
  store::IntScratch scratch;
  const store::Object* object = entry.object();
  const std::string_view text = object == nullptr ? entry.AsString(scratch) : std::string_view();
  work_ += WorkOfDump(entry);
  if (work_ < long_work_) return Encode(entry.key(), ttl_ms, object, text);

  memory_bound_.Set(kHeavyWork * work_);
  Clone& clone = clones_.emplace_back(Clone{std::string(entry.key()), ttl_ms});
  if (object != nullptr) clone.object = object->Clone();
  clone.held = keyspace_.Hold(entry);
  if (clone.held == nullptr) clone.text = text;
}

void RestoreBatch::EncodeClones() {
  for (Clone& clone : clones_) {
    const store::HeapString* held = clone.held;
    Encode(clone.key, clone.ttl_ms, clone.object.get(),
           held != nullptr ? std::string_view(held->data(), held->size) : clone.text);
    clone.object.reset();
  }
}

void RestoreBatch::Encode(std::string_view key, int64_t ttl_ms, const store::Object* object, std::string_view text) {
  std::string payload;
  persistence::DumpWriter dump(&payload, form_.compress, form_.words);
  if (form_.back_lengths) dump.SetBackLengths(*form_.back_lengths);
  object != nullptr ? TellValue(*object, {.key = key}, dump) : dump.String({.key = key}, text);
  dump.Finish();

  protocol::ReplyWriter writer(&commands_);
  writer.Array(form_.replace ? 5 : 4);
  writer.Bulk(form_.command);
  writer.Bulk(key);
  writer.BulkInteger(ttl_ms);
  writer.Bulk(payload);
  if (form_.replace) writer.Bulk("REPLACE");
}

}  // namespace tessera
