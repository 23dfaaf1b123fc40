#include "persistence/rdb/rdb_writer.h"
#include "persistence/rdb/dump.h"

#include <gtest/gtest.h>

#include <functional>
#include <random>

#include "persistence/crc64.h"
#include "persistence/rdb/rdb_format.h"
#include "tests/persistence/samples.h"

namespace tessera::persistence {
namespace {

std::string Entry(const EntryHeader& header, std::string_view value, bool compress = true) {
  std::string out;
  RdbWriter(&out, {.compress = compress}).String(header, value);
  return out;
}

// The size of 2,000 values in one file, over their size if each is tried. `zeroes` says how a value ends; the rest is
// random.
double SizeOverTryingAll(const std::function<size_t(int)>& zeroes, size_t (*bytes)(int) = nullptr) {
  std::mt19937 random(1);
  std::string out;
  RdbWriter writer(&out, {});
  size_t separately = 0;
  for (int i = 0; i < 2000; ++i) {
    std::string value(bytes != nullptr ? bytes(i) : 1000, '\0');
    for (size_t at = 0; at < value.size() - zeroes(i); ++at) value[at] = static_cast<char>(random());
    writer.String({.key = "k"}, value);
    separately += Entry({.key = "k"}, value).size();
  }
  return static_cast<double>(out.size()) / static_cast<double>(separately);
}

TEST(RdbWriter, StopsCompressingWhileItDoesNotPay) {
  const double ratio = SizeOverTryingAll([](int) { return 70; });  // saves about 3 %
  EXPECT_GT(ratio, 1.01);
  EXPECT_LT(ratio, 1.04);
}

TEST(RdbWriter, GoesOnCompressingWhatPaysOnAverage) {
  EXPECT_EQ(SizeOverTryingAll([](int) { return 150; }), 1);
  EXPECT_EQ(SizeOverTryingAll([](int i) { return i % 8 == 0 ? 800 : 0; }), 1);
  EXPECT_EQ(SizeOverTryingAll([](int i) { return i / 100 % 2 == 0 ? 800 : 0; }), 1);
  // Few compressible values, of another size than the rest.
  EXPECT_EQ(SizeOverTryingAll([](int i) { return i % 50 == 0 ? 4000 : 0; },
                              [](int i) -> size_t { return i % 50 == 0 ? 5000 : 100; }),
            1);
}

TEST(RdbWriter, ResumesCompressingWhenTheDataChanges) {
  EXPECT_LT(SizeOverTryingAll([](int i) { return i < 1000 ? 0 : 800; }), 1.05);
}

TEST(RdbWriter, WritesTheFileThatRedisWrites) {
  std::string out;
  RdbWriter writer(&out, {});
  writer.Header({.redis_version = "7.0.15", .created_s = 0x6b03db59, .used_memory = 0xf1830});
  writer.Database(0, 7, 1);
  writer.String({.key = "e"}, "");
  writer.String({.key = "z"}, std::string(100, 'a'));
  writer.String({.key = "i8"}, "-5");
  writer.String({.key = "i32"}, "-70000");
  writer.String({.key = "i16"}, "300");
  writer.String({.key = "i64"}, "5000000000");
  writer.String({.key = "k", .expiry_ms = 4102444800123}, "v");
  writer.End();
  EXPECT_EQ(out, RedisFile());
}

TEST(RdbWriter, PutsReplicationFieldsAndAofBaseIntoTheHeader) {
  std::string out;
  RdbWriter(&out, {}).Header({.aof_base = true,
                              .replication_id = "6f1b0c9e3d27a845b1fe09c2783d5a46e8107bfc",
                              .replication_offset = 300,
                              .replication_database = -1});
  EXPECT_NE(out.find(Bytes("fa 0e") + "repl-stream-db" + Bytes("c0 ff")), std::string::npos);
  EXPECT_NE(out.find(Bytes("fa 07") + "repl-id" + Bytes("28") + "6f1b0c9e3d"), std::string::npos);
  EXPECT_NE(out.find(Bytes("fa 0b") + "repl-offset" + Bytes("c1 2c 01")), std::string::npos);
  EXPECT_NE(out.find(Bytes("fa 08") + "aof-base" + Bytes("c0 01")), std::string::npos);
}

TEST(RdbWriter, CallsItselfNewerOnlyWhereOlderReadersWouldStop) {
  const auto version = [](bool fields_expire, FieldExpiryWords field_expiry) {
    std::string out;
    RdbWriter(&out, {.field_expiry = field_expiry}).Header({.fields_expire = fields_expire});
    return out.substr(0, kRdbHeaderBytes);
  };
  EXPECT_EQ(version(false, FieldExpiryWords::kRedis), "REDIS0010");
  EXPECT_EQ(version(false, FieldExpiryWords::kValkey), "REDIS0010");
  EXPECT_EQ(version(true, FieldExpiryWords::kRedis), "REDIS0012");
  EXPECT_EQ(version(true, FieldExpiryWords::kValkey), "VALKEY080");
  const auto version_with = [](const RdbInfo& info, bool producers = true) {
    std::string out;
    RdbWriter(&out, {.producers = producers}).Header(info);
    return out.substr(0, kRdbHeaderBytes);
  };
  EXPECT_EQ(version_with({.has_producers = true}), "REDIS0013");
  EXPECT_EQ(version_with({.has_producers = true}, false), "REDIS0010") << "they are left out";
  EXPECT_EQ(version_with({.has_arrays = true}, false), "REDIS0014");
}

TEST(RdbWriter, EncodesOnlyTextThatIsExactlyAnIntegerAsInteger) {
  EXPECT_EQ(Entry({.key = "k"}, "127"), Bytes("00 01 6b c0 7f"));
  EXPECT_EQ(Entry({.key = "k"}, "-128"), Bytes("00 01 6b c0 80"));
  EXPECT_EQ(Entry({.key = "k"}, "128"), Bytes("00 01 6b c1 80 00"));
  EXPECT_EQ(Entry({.key = "k"}, "-32768"), Bytes("00 01 6b c1 00 80"));
  EXPECT_EQ(Entry({.key = "k"}, "32768"), Bytes("00 01 6b c2 00 80 00 00"));
  EXPECT_EQ(Entry({.key = "k"}, "-2147483648"), Bytes("00 01 6b c2 00 00 00 80"));
  EXPECT_EQ(Entry({.key = "k"}, "2147483648"), Bytes("00 01 6b 0a") + "2147483648");
  for (std::string text : {"007", "-0", "+1", " 1", "1 ", "-", "00", "1.0"}) {
    EXPECT_EQ(Entry({.key = "k"}, text), Bytes("00 01 6b") + static_cast<char>(text.size()) + text) << text;
  }
}

TEST(RdbWriter, EncodesLengthsInTheShortestForm) {
  auto head = [](size_t length) { return Entry({.key = "k"}, std::string(length, 'x'), false).substr(3, 6); };
  EXPECT_EQ(head(63).substr(0, 2), Bytes("3f 78"));
  EXPECT_EQ(head(64).substr(0, 3), Bytes("40 40 78"));
  EXPECT_EQ(head(16383).substr(0, 3), Bytes("7f ff 78"));
  EXPECT_EQ(head(16384).substr(0, 6), Bytes("80 00 00 40 00 78"));
}

TEST(RdbWriter, CompressesFromTwentyOneBytesWhenAllowed) {
  EXPECT_EQ(Entry({.key = "k"}, std::string(20, 'a')).substr(3, 1), Bytes("14"));
  EXPECT_EQ(Entry({.key = "k"}, std::string(21, 'a')).substr(3, 1), Bytes("c3"));
  EXPECT_EQ(Entry({.key = "k"}, std::string(21, 'a'), false).substr(3, 1), Bytes("15"));
}

TEST(RdbWriter, PutsExpiryAndUsageBeforeTheType) {
  EXPECT_EQ(Entry({.key = "k", .expiry_ms = 1, .idle_seconds = 100}, "v"),
            Bytes("fc 01 00 00 00 00 00 00 00 f8 40 64 00 01 6b 01 76"));
  EXPECT_EQ(Entry({.key = "k", .frequency = 255}, "v"), Bytes("f9 ff 00 01 6b 01 76"));
}

TEST(RdbWriter, WritesNoChecksumWhenToldSo) {
  std::string out;
  RdbWriter writer(&out, {.checksum = false});
  writer.Header({});
  writer.End();
  EXPECT_EQ(out.substr(out.size() - 9), Bytes("ff 00 00 00 00 00 00 00 00"));
}

TEST(RdbWriter, SumsOverEverythingThoughTheCallerDrains) {
  std::string whole, buffer;
  RdbWriter writer(&buffer, {});
  auto drain = [&] { whole += std::exchange(buffer, {}); };
  writer.Header({});
  drain();
  writer.Database(3, 1, 0);
  drain();
  writer.String({.key = "a"}, "b");
  writer.End();
  drain();
  uint64_t sum = Crc64(0, std::string_view(whole).substr(0, whole.size() - 8));
  std::string tail;
  for (int i = 0; i < 8; ++i) tail += static_cast<char>(sum >> (8 * i));
  EXPECT_EQ(whole.substr(whole.size() - 8), tail);
}

TEST(RdbWriter, DumpsWhatRedisDumps) {
  std::string out;
  DumpWriter dump(&out, true);
  dump.String({}, "v");
  dump.Finish();
  EXPECT_EQ(out.substr(0, 5), Bytes("00 01 76 0a 00"));
  uint64_t sum = Crc64(0, std::string_view(out).substr(0, 5));
  EXPECT_EQ(out.size(), 13u);
  EXPECT_EQ(static_cast<unsigned char>(out[5]), sum & 0xff);
}

}  // namespace
}  // namespace tessera::persistence
