#include "tests/persistence/newest_formats.h"

#include <gtest/gtest.h>

#include "persistence/rdb/dump.h"
#include "persistence/rdb/rdb_reader.h"
#include "tests/persistence/value_model.h"

namespace tessera::persistence {
namespace {

struct NewestReading {
  RdbRead end = RdbRead::kNeedMore;
  std::string error, rest;
  uint64_t input_offset = 0;
  int keys = 0, no_evict = 0;
  ModelBuilder values;
};

NewestReading ReadNewest(std::string_view bytes, size_t piece = std::string_view::npos, bool skim = false) {
  using Kind = RdbRecord::Kind;
  RdbReader reader({.skim = skim});
  NewestReading reading;
  while (true) {
    reading.end = reader.Next(skim ? nullptr : &reading.values);
    if (reading.end == RdbRead::kRecord) {
      const RdbRecord& record = reader.record();
      if (record.kind == Kind::kString) reading.values.PutString(record.entry, record.value);
      if (record.kind == Kind::kString || record.kind == Kind::kValue) ++reading.keys;
      if (record.kind == Kind::kNoEvict) ++reading.no_evict;
    } else if (reading.end == RdbRead::kNeedMore && !bytes.empty()) {
      reader.Feed(bytes.substr(0, piece));
      bytes.remove_prefix(std::min(piece, bytes.size()));
    } else {
      break;
    }
  }
  if (reading.end == RdbRead::kError) reading.error = reader.error().ToText();
  if (reading.end == RdbRead::kEnd) reading.rest = std::string(reader.Rest()) + std::string(bytes);
  reading.input_offset = reader.input_offset();
  return reading;
}

std::string UnsummedFile(std::string_view header, std::string_view records) {
  return std::string(header) + std::string(records) + "\xff" + std::string(8, '\0');
}

std::string SummedFile(std::string_view header, std::string_view records) {
  const std::string file = std::string(header) + std::string(records) + "\xff";
  return file + Little(Crc64(0, file), 8);
}

std::string StringRecord(std::string_view key, std::string_view value) { return '\0' + RdbText(key) + RdbText(value); }

void ExpectTemplateHash(const ModelValue& hash) {
  const Texts names = TemplateNames(), values = TemplateValues();
  ASSERT_EQ(hash.pairs.size(), names.size());
  for (size_t i = 0; i < names.size(); ++i) EXPECT_EQ(hash.pairs[i], std::make_tuple(names[i], values[i], kNoExpiry));
}

// Both a load and the skim that precedes it on a replica refuse the file with these words.
void ExpectRefused(const std::string& file, const std::string& words) {
  for (const bool skim : {false, true}) {
    const NewestReading reading = ReadNewest(file, 3, skim);
    EXPECT_NE(reading.error.find(words), std::string::npos) << reading.error << " lacks " << words;
  }
}

TEST(NewestFormats, KnownTypesAreReadUnderAnyNewerHeader) {
  std::string shared, redis_only;
  for (const CraftedValue& value : CraftedValues()) {
    std::string& records = value.type <= kRdbTypeStream3 ? shared : redis_only;
    records += static_cast<char>(value.type) + RdbText(value.name) + value.body;
  }
  const auto redis = ReadNewest(SummedFile("REDIS0014", shared + redis_only)).values.databases;
  ASSERT_EQ(redis.at(0).size(), CraftedValues().size());
  for (const char* header : {"REDIS0015", "REDIS0017", "REDIS0099"})
    EXPECT_TRUE(ReadNewest(SummedFile(header, shared + redis_only)).values.databases == redis) << header;
  shared += "\x16" + RdbText("expiring") + ValkeyHashBody();
  const auto valkey = ReadNewest(SummedFile("VALKEY080", shared)).values.databases;
  ASSERT_TRUE(valkey.at(0).contains("expiring"));
  for (const char* header : {"VALKEY081", "VALKEY999"})
    EXPECT_TRUE(ReadNewest(SummedFile(header, shared)).values.databases == valkey) << header;
}

TEST(NewestFormats, UnknownTypesAreRefusedWithKeyAndRemedy) {
  const std::string key = RdbText("the key") + RdbText("body");
  ExpectRefused(UnsummedFile("REDIS0017", '\x21' + key), "33 of key \"the key\": it holds a Roaring bitmap");
  ExpectRefused(UnsummedFile("REDIS0017", '\x24' + key), "a GCRA rate limiter");
  ExpectRefused(UnsummedFile("REDIS0018", '\x30' + key), "48 of key \"the key\": it holds a value of a newer type");
  ExpectRefused(UnsummedFile("VALKEY081", '\x17' + key), "23 of key \"the key\": it holds a path hash");
  ExpectRefused(UnsummedFile("VALKEY081", '\x1f' + key), "31 of key \"the key\": it holds a value of a newer type");
  ExpectRefused(UnsummedFile("VALKEY081", TemplateRecord(0, {"f"})), "forkless");
  ExpectRefused(UnsummedFile("VALKEY081", "\xf1"), "unknown record type 241 in RDB format version 81");
  ExpectRefused(UnsummedFile("REDIS0018", "\xf0"), "a newer server wrote it");
}

TEST(NewestFormats, TemplateHashesAreReadAsHashes) {
  const std::string file = SummedFile("REDIS0017", TemplateRecords());
  for (const size_t piece : {size_t{1}, size_t{7}, file.size()}) {
    const NewestReading reading = ReadNewest(file, piece);
    ASSERT_EQ(reading.end, RdbRead::kEnd) << reading.error;
    EXPECT_EQ(reading.values.databases.at(0).size(), 6U);
    for (const auto& [key, hash] : reading.values.databases.at(0)) {
      ExpectTemplateHash(hash);
      EXPECT_EQ(hash.expiry_ms, key == "reference" ? 4102444800000 : kNoExpiry);
    }
    EXPECT_EQ(reading.no_evict, 1);
    EXPECT_EQ(ReadNewest(file, piece, true).keys, 6);
  }
  for (size_t length = 0; length < file.size(); length += 11)
    EXPECT_EQ(ReadNewest(file.substr(0, length)).end, RdbRead::kNeedMore) << length;
}

TEST(NewestFormats, AWideTemplateHashComesInParts) {
  Texts names;
  for (int i = 0; i < 2000; ++i) names.push_back("f" + std::to_string(i));
  RdbReader reader;
  ModelBuilder values;
  reader.Feed(UnsummedFile("REDIS0015", TemplateRecord(1, names) + '\x20' + RdbText("k") + "\1" + RdbTexts(names)));
  int parts = 0;
  while (reader.Next(&values) == RdbRead::kRecord) ++parts;
  EXPECT_GT(parts, 4);
  EXPECT_EQ(values.last.pairs.size(), names.size());
}

TEST(NewestFormats, BrokenTemplatesAreRefused) {
  const std::string defined = TemplateRecord(1, {"a", "b"}), packed = "\x1e" + RdbText("k");
  const std::pair<std::string, std::string> cases[] = {
      {defined + defined, "hash template 1 is defined twice"},
      {TemplateRecord(1, {}), "has no fields"},
      {TemplateRecord(1, {"a", "b", "a"}), "a field occurs twice"},
      {defined + '\x20' + RdbText("k") + "\2",
       "key \"k\" (hash with a template, type 32): it refers to hash template 2"},
      {defined + packed + PackedValues("-1", {"x", "y"}), "which is not defined"},
      {defined + packed + PackedValues("one", {"x", "y"}), "does not begin with the id"},
      {defined + packed + PackedValues("1", {"x"}), "1 values for 2 fields"},
      {defined + packed + PackedValues("1", {"x", "y", "z"}), "3 values for 2 fields"},
      {defined + packed + RdbText(Listpack({})), "its listpack is empty"},
      {defined + packed + RdbText("no listpack"), "its listpack is broken"},
      {"\x1f" + RdbText("k") + "\2", "unknown format 2"},
      {"\xf1" + defined, "is not followed by the entry"},
  };
  for (const auto& [records, words] : cases) ExpectRefused(UnsummedFile("REDIS0015", records), words);
}

TEST(NewestFormats, PayloadsCarryTheirFieldNames) {
  for (const CraftedValue& value : HashesWithNames()) {
    const std::string body = static_cast<char>(value.type) + value.body;
    ModelBuilder values;
    ASSERT_EQ(ReadDump(SignedPayload(body, 15), {}, values).reason, "");
    ExpectTemplateHash(values.last);
    for (size_t length = 1; length < body.size(); length += 5) {
      ModelBuilder cut;
      EXPECT_EQ(ReadDump(SignedPayload(body.substr(0, length), 15), {}, cut).read, DumpRead::kBadData);
    }
  }
  ModelBuilder values;
  EXPECT_EQ(ReadDump(SignedPayload("\x20\1" + RdbText("v"), 15), {}, values).read, DumpRead::kBadData);
}

TEST(NewestFormats, OnlyPayloadsOfTheNewestRedisMayOmitTheChecksum) {
  const auto read = [](int version, uint64_t checksum) {
    ModelBuilder values;
    return ReadDump('\0' + RdbText("v") + Little(version, 2) + Little(checksum, 8), {}, values).read;
  };
  EXPECT_EQ(read(15, 0), DumpRead::kOk);
  EXPECT_EQ(read(15, 1), DumpRead::kBadFooter);
  EXPECT_EQ(read(11, 0), DumpRead::kBadFooter);
  EXPECT_EQ(read(81, 0), DumpRead::kBadFooter);
}

TEST(NewestFormats, AListpackMayHaveTheShorterBackLength) {
  const std::string element(16378, 'x');  // a body of 16383 bytes
  std::string listpack = Listpack({element, "next"});
  const size_t back_length = listpack.rfind("xxx") + 3;
  ASSERT_EQ(listpack.substr(back_length, 3), std::string("\0\xff\xff", 3));
  listpack.replace(back_length, 3, "\x7f\xff");
  listpack.replace(0, 4, Little(listpack.size(), 4));
  ModelBuilder values;
  ASSERT_EQ(ReadDump(SignedPayload("\x14" + RdbText(listpack), 14), {}, values).reason, "");
  EXPECT_EQ(values.last.items, (Texts{element, "next"}));
}

class CompressedRdb : public testing::TestWithParam<std::string (*)(std::string_view)> {};

TEST_P(CompressedRdb, IsReadInPiecesOfAnySize) {
  const std::string large(700'000, 'z');
  const std::string rdb = SummedFile("VALKEY081", StringRecord("large", large) + StringRecord("small", "v"));
  const std::string file = GetParam()(rdb);
  for (const size_t piece : {size_t{1}, size_t{10}, size_t{4096}, std::string::npos}) {
    const NewestReading reading = ReadNewest(file + "tail", piece);
    ASSERT_EQ(reading.end, RdbRead::kEnd) << reading.error;
    EXPECT_TRUE(reading.values.databases.at(0).at("large").text == large);
    EXPECT_EQ(reading.values.databases.at(0).at("small").text, "v");
    EXPECT_EQ(reading.rest, "tail");
    EXPECT_EQ(reading.input_offset, file.size());
  }
}

TEST_P(CompressedRdb, IsDecompressedOnlyAsFarAsItIsRead) {
  std::string records;
  for (int i = 0; i < 400; ++i) records += StringRecord(std::to_string(i), std::string(10'000, 'z'));
  const std::string file = GetParam()(UnsummedFile("VALKEY081", records));
  RdbReader reader;
  reader.Feed(file);
  ASSERT_EQ(reader.Next(), RdbRead::kRecord);
  EXPECT_LT(reader.input_offset(), file.size() / 2);
}

TEST_P(CompressedRdb, NeverPassesDamageOn) {
  const std::string rdb = UnsummedFile("VALKEY081", StringRecord("key", "a value that the CRC does not protect"));
  const std::string file = GetParam()(rdb);
  const auto whole = ReadNewest(file).values.databases;
  for (size_t at = 0; at < file.size(); ++at) {
    EXPECT_EQ(ReadNewest(file.substr(0, at)).end, RdbRead::kNeedMore) << at;
    std::string damaged = file;
    damaged[at] = static_cast<char>(damaged[at] ^ 1);
    const NewestReading reading = ReadNewest(damaged);
    EXPECT_TRUE(reading.end != RdbRead::kEnd || reading.values.databases == whole) << at;
  }
  ExpectRefused(GetParam()(rdb.substr(0, rdb.size() - 3)), "Short read");
  ExpectRefused(GetParam()(rdb + "more"), "continues after the end");
  ExpectRefused(GetParam()(file), "Wrong signature");
  ExpectRefused("VCS\2" + file.substr(4), "save again with 'rdbcompression yes'");
}

INSTANTIATE_TEST_SUITE_P(NewestFormats, CompressedRdb, testing::Values(Lz4File, ZstdFile),
                         [](const auto& info) { return info.index == 0 ? "Lz4" : "Zstd"; });

TEST(NewestFormats, AZstdWindowAboveTheLimitIsRefused) {
  const std::string window_of_1_gib("VCS\1\2\0\1\x28\xb5\x2f\xfd\0\xa0", 13);
  ExpectRefused(window_of_1_gib + std::string(16, '\0'), "cannot decompress");
}

}  // namespace
}  // namespace tessera::persistence
