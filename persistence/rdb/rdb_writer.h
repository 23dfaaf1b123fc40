// Writes RDB version 10, or that of the first Redis or Valkey that knows what is in it (rdb_format.h). Output is
// appended to a string that the caller drains between calls (into a file, a socket, a block of memory), also between
// the parts of one value; what the writer holds back is little (rdb_value_writer.h).
//
//   RdbWriter writer(&buffer, {});
//   writer.Header(info);
//   writer.Database(0, keys, expires);  writer.String({.key = k}, v); ...   // drain buffer whenever it is big enough
//   writer.BeginSet({.key = k}, 2);  writer.Item(a);  writer.Item(b);  writer.EndValue();
//   writer.End();  // of the file; then look at failed()
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "persistence/rdb/rdb_value_writer.h"

namespace tessera::persistence {

struct RdbWriterOptions {
  bool compress = true;  // rdbcompression: LZF for strings of more than 20 bytes, where it helps
  bool checksum = true;  // rdbchecksum: otherwise the checksum field is 0
  FieldExpiryWords field_expiry = FieldExpiryWords::kRedis;
  bool producers = true;  // that streams remember; otherwise they are left out
  BackLengths back_lengths = BackLengths::kPadded;
};

// The aux fields at the head of a file. An absent one is not written.
struct RdbInfo {
  std::string_view redis_version = "7.2.4";
  int64_t created_s = 0;  // unix time
  uint64_t used_memory = 0;
  bool aof_base = false;
  // The writer does not know yet what will come.
  bool fields_expire = false, has_producers = false, has_arrays = false, members_expire = false;
  // Where the data stands in the replication stream; written together when replication_id is set.
  std::string_view replication_id;
  int64_t replication_offset = 0;
  int replication_database = 0;    // repl-stream-db
  bool offset_without_id = false;  // write the offset in any case
  std::string hash_prefixes = {};  // of the cluster
  std::string snapshot_id = {};    // see rdb_id.h
};

inline constexpr std::string_view kHashPrefixesAux = "tessera-hash-prefixes";
inline constexpr std::string_view kSnapshotIdAux = "tessera-snapshot";

class RdbWriter final : public RdbValueWriter {
 public:
  // `out` must outlive the writer. What it holds already is left alone and not part of the checksum.
  RdbWriter(std::string* out, RdbWriterOptions options)
      : RdbValueWriter(out, options.compress, options.field_expiry, options.producers), checksum_(options.checksum) {
    SetBackLengths(options.back_lengths);
  }

  void Header(const RdbInfo& info);
  void Aux(std::string_view name, std::string_view value);
  void FunctionLibrary(std::string_view code);  // before the first database
  void Database(uint32_t index, uint64_t key_count, uint64_t expiring_count) override;
  void End();

  // Summing many records at once is faster. Call DeferChecksum first, with empty output. Then call SumOutput each time
  // before all output is drained, except after End.
  void DeferChecksum() { defers_checksum_ = true; }
  void SumOutput();

 private:
  void Prefix(const EntryHeader& header, uint8_t type) override;
  void Appended(size_t begin) override;

  bool checksum_;
  bool defers_checksum_ = false;
  uint64_t crc_ = 0;
};

}  // namespace tessera::persistence
