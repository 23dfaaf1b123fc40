// RESTORE payloads of every type, signed correctly: what is read survives being dumped again. The first byte of an
// input says whose payload it is.
#include <cstdlib>

#include "persistence/rdb/dump.h"
#include "tests/fuzz/fuzz.h"
#include "tests/persistence/newest_formats.h"
#include "tests/persistence/value_model.h"

using namespace tessera::persistence;

std::vector<std::string> FuzzCorpus() {
  std::vector<std::string> corpus;
  const std::string redis(1, '\0'), valkey(1, '\1');
  for (const CraftedValue& value : CraftedValues()) {
    corpus.push_back(redis + static_cast<char>(value.type) + value.body);
  }
  for (const CraftedValue& value : HashesWithNames())
    corpus.push_back(redis + static_cast<char>(value.type) + value.body);
  corpus.push_back(valkey + '\x16' + ValkeyHashBody());
  corpus.push_back(redis + KeyMetadata(1) + std::string("\0\1v", 3));
  for (const auto& [key, value] : SampleValues()) {
    std::string payload;
    DumpWriter writer(&payload, corpus.size() % 2 == 0);
    Walk(value, key, writer);
    writer.Finish();
    corpus.push_back(redis + payload.substr(0, payload.size() - 10));
  }
  return corpus;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const int version = (data[0] & 1) == 0 ? kRdbVersionWithTemplates : kRdbVersionValkey;
  std::string payload = SignedPayload(std::string(reinterpret_cast<const char*>(data) + 1, size - 1), version);
  ModelBuilder values;
  DumpResult result = ReadDump(payload, {.key = "k"}, values, 1 << 20);
  if ((result.read == DumpRead::kOk) != result.reason.empty()) std::abort();
  if (result.read != DumpRead::kOk) return 0;
  if (values.values != 1 || values.in_value()) std::abort();

  std::string again;
  DumpWriter writer(&again, true);
  Walk(values.last, "k", writer);
  writer.Finish();
  ModelBuilder copy;
  if (ReadDump(again, {.key = "k"}, copy).read != DumpRead::kOk) std::abort();
  // Who is not asked for producers gets the older form, without the time when a consumer was active.
  for (ModelGroup& group : values.last.groups) {
    if (values.last.producers) break;
    for (ModelConsumer& consumer : group.consumers) consumer.active_ms = consumer.seen_ms;
  }
  if (!(copy.last == values.last)) std::abort();
  return 0;
}
