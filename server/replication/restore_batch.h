// The RESTORE commands of one MIGRATE. The first values are encoded at once. When that has become long, the batch keeps
// clones of the others, which a worker encodes.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/dump.h"
#include "protocol/byte_share.h"
#include "protocol/output_buffer.h"
#include "server/store/keyspace.h"

namespace tessera {

class RestoreBatch {
 public:
  struct Form {
    std::string_view command;  // a constant
    bool replace = false, compress = false;
    persistence::FieldExpiryWords words = persistence::FieldExpiryWords::kRedis;
    std::optional<persistence::BackLengths> back_lengths;
  };

  // `long_work` is long-command-threshold, and `memory_bound` is that of Offloads.
  RestoreBatch(store::Keyspace& keyspace, const Form& form, uint64_t long_work,
               protocol::ByteShare::Total memory_bound);
  RestoreBatch(const RestoreBatch&) = delete;
  ~RestoreBatch();

  void Add(store::EntryRef entry);
  bool has_clones() const { return !clones_.empty(); }
  // The only function that a worker may call.
  void EncodeClones();
  protocol::OutputBuffer& commands() { return commands_; }

 private:
  struct Clone {
    std::string key;
    int64_t ttl_ms = 0;
    std::unique_ptr<store::Object> object = {};
    const store::HeapString* held = nullptr;
    std::string text = {};  // without one of the two above
  };

  void Encode(std::string_view key, int64_t ttl_ms, const store::Object* object, std::string_view text);

  store::Keyspace& keyspace_;
  const Form form_;
  const uint64_t long_work_;
  uint64_t work_ = 0;
  protocol::ByteShare memory_bound_;
  std::vector<Clone> clones_;
  protocol::OutputBuffer commands_;
};

}  // namespace tessera
