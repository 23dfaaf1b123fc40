#include "persistence/rdb/dump.h"

#include <gtest/gtest.h>

#include <memory>
#include <random>
#include <string>
#include <vector>

#include "persistence/crc64.h"
#include "persistence/rdb/null_visitor.h"
#include "tests/persistence/crafted_values.h"
#include "tests/persistence/samples.h"
#include "tests/persistence/value_model.h"

namespace tessera::persistence {
namespace {

std::string Dump(std::string_view value) {
  std::string out;
  DumpWriter dump(&out, true);
  dump.String({}, value);
  dump.Finish();
  return out;
}

struct RestoredText : NullVisitor {
  void String(const EntryHeader&, std::string_view text) override { value = text; }
  DumpRead read = DumpRead::kOk;
  std::string reason, value;
};

RestoredText Restore(std::string_view payload) {
  RestoredText text;
  DumpResult result = ReadDump(payload, {}, text);
  text.read = result.read;
  text.reason = result.reason;
  return text;
}

std::string Signed(std::string body, int version = 10) {
  body += static_cast<char>(version);
  body += static_cast<char>(version >> 8);
  uint64_t sum = Crc64(0, body);
  for (int i = 0; i < 8; ++i) body += static_cast<char>(sum >> (8 * i));
  return body;
}

TEST(ReadDump, GivesBackWhatWasDumped) {
  for (std::string value : {std::string(), std::string("v"), std::string("-5"), std::string("5000000000"),
                            std::string(1000, 'x'), std::string("\0\r\n", 3)}) {
    RestoredText read = Restore(Dump(value));
    EXPECT_EQ(read.read, DumpRead::kOk) << read.reason;
    EXPECT_EQ(read.value, value);
  }
}

TEST(DumpWriter, LeavesFieldExpiriesOutForOlderReaders) {
  struct Fields : NullVisitor {
    void Pair(std::string_view field, std::string_view value, int64_t expiry_ms) override {
      told += std::string(field) + '=' + std::string(value) + (expiry_ms == kNoExpiry ? " " : "! ");
    }
    std::string told;
  };
  for (FieldExpiryWords words : {FieldExpiryWords::kRedis, FieldExpiryWords::kValkey, FieldExpiryWords::kNone}) {
    const bool told = words != FieldExpiryWords::kNone;
    std::string out;
    DumpWriter dump(&out, true, words);
    dump.BeginHash({}, 2, true);
    dump.Pair("a", "1", 4'000'000'000'000);
    dump.Pair("b", "2", kNoExpiry);
    dump.EndValue();
    dump.Finish();
    const int version = words == FieldExpiryWords::kRedis ? 12 : told ? 80 : 10;
    EXPECT_EQ(out[out.size() - 10], version) << "Redis 7.2 must refuse what it does not know";
    EXPECT_EQ(out[0] == 4, !told) << "4 is the hash that every version reads";
    Fields fields;
    EXPECT_EQ(ReadDump(out, {}, fields).read, DumpRead::kOk);
    EXPECT_EQ(fields.told, told ? "a=1! b=2 " : "a=1 b=2 ");
  }
  EXPECT_TRUE(IsNewerThanWritten(Signed("x", 11)));
}

TEST(ReadFunctionsDump, GivesBackEveryLibraryAndRefusesEveryCut) {
  const std::vector<std::string> libraries = {"#!lua name=a\n", "#!lua name=b\n" + std::string(500, 'x')};
  std::string out;
  DumpWriter dump(&out, true);
  for (const std::string& code : libraries) dump.FunctionLibrary(code);
  dump.Finish();
  std::vector<std::string> read;
  EXPECT_EQ(ReadFunctionsDump(out, &read), DumpRead::kOk);
  EXPECT_EQ(read, libraries);
  const std::string body = out.substr(0, out.size() - 10);
  for (size_t cut = 0; cut < out.size(); ++cut) {
    read.clear();
    EXPECT_EQ(ReadFunctionsDump(std::string_view(out).substr(0, cut), &read), DumpRead::kBadFooter);
    if (cut >= body.size()) continue;
    read.clear();
    const DumpRead result = ReadFunctionsDump(Signed(body.substr(0, cut)), &read);
    EXPECT_EQ(result == DumpRead::kOk, read.size() < 2 && cut == (read.empty() ? 0 : libraries[0].size() + 2)) << cut;
  }
}

TEST(ReadDump, RefusesEveryCutAndFlippedBitAtTheFooter) {
  std::string payload = Dump(std::string(100, 'a') + "tail");
  for (size_t length = 0; length < payload.size(); ++length) {
    EXPECT_EQ(Restore(std::string_view(payload).substr(0, length)).read, DumpRead::kBadFooter);
  }
  for (size_t i = 0; i < payload.size() * 8; ++i) {
    std::string broken = payload;
    broken[i / 8] = static_cast<char>(broken[i / 8] ^ (1 << i % 8));
    EXPECT_EQ(Restore(broken).read, DumpRead::kBadFooter);
  }
}

TEST(ReadDump, TellsBadDataFromTypesThatCannotBe) {
  EXPECT_EQ(Restore(Signed(Bytes("00 01 76"), 14)).read, DumpRead::kOk);
  EXPECT_EQ(Restore(Signed(Bytes("00 01 76"), 15)).read, DumpRead::kOk);
  EXPECT_EQ(Restore(Signed(Bytes("00 01 76"), 80)).read, DumpRead::kOk);
  EXPECT_EQ(Restore(Signed(Bytes("00 01 76"), 81)).read, DumpRead::kOk);
  EXPECT_EQ(Restore(Signed(Bytes("00 01 76"), 1000)).read, DumpRead::kBadFooter);
  EXPECT_EQ(Restore(Signed(Bytes("17 01 76"), 81)).read, DumpRead::kUnsupportedType);
  EXPECT_EQ(Restore(Signed("")).read, DumpRead::kBadData);
  EXPECT_EQ(Restore(Signed(Bytes("00"))).read, DumpRead::kBadData);
  EXPECT_EQ(Restore(Signed(Bytes("00 05 76"))).read, DumpRead::kBadData);
  EXPECT_EQ(Restore(Signed(Bytes("00 01 76 76"))).read, DumpRead::kBadData);
  EXPECT_EQ(Restore(Signed(Bytes("4d 01 76"))).read, DumpRead::kBadData);
  EXPECT_EQ(Restore(Signed(Bytes("2a 01 76"))).read, DumpRead::kBadData);
  RestoredText module = Restore(Signed(Bytes("07 81 41 7b 4e 1f 2c 55 9c 00 00")));
  EXPECT_EQ(module.read, DumpRead::kUnsupportedType);
  EXPECT_EQ(module.reason.rfind("a value of the module ", 0), 0u) << module.reason;
}

// What the servers named answered to DUMP.
TEST(ReadDump, ReadsWhatNewerServersWrite) {
  const auto read = [](std::string_view payload) {
    ModelBuilder values;
    const DumpResult result = ReadDump(Bytes(payload), {.key = "k"}, values);
    EXPECT_EQ(result.read, DumpRead::kOk) << result.reason;
    return values.last;
  };
  const ModelValue valkey_hash = read(
      "16 02 01 61 c0 01 00 40 94 52 a3 03 00 00 01 62 c0 02 ff ff ff ff ff ff ff ff 50 00 d7 c8 ef ad 4b 63 2b ce");
  EXPECT_EQ(valkey_hash.pairs, (decltype(valkey_hash.pairs){{"a", "1", 4000000000000}, {"b", "2", kNoExpiry}}));

  // Redis 8.8: 2-1, then 1-1 were given back by XNACK; 3-1 is still with its consumer.
  const ModelValue released = read(
      "1b 01 10 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01 c3 27 30 11 30 00 00 00 14 00 03 01 00 01 01 01 81 61 "
      "02"
      "00 01 02 20 0a 40 0c 00 04 20 09 00 01 e0 00 09 40 15 20 13 01 01 ff 03 03 01 01 01 00 00 03 01 01 67 03 01 03 "
      "03"
      "00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 00 81 7f ff ff ff ff ff ff ff"
      "00 00 00 00 00 00 00 02 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 00 01"
      "00 00 00 00 00 00 00 03 00 00 00 00 00 00 00 01 8c e3 10 a5 a2 01 00 00 01"
      "01 02 63 31 8c e3 10 a5 a2 01 00 00 8c e3 10 a5 a2 01 00 00 01 00 00 00 00 00 00 00 03 00 00 00 00 00 00 00 01"
      "02 00 00 00 00 00 00 00 02 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01"
      "40 64 40 64 00 00 00 0e 00 a4 23 80 5b 0b 74 13 f2");
  ASSERT_EQ(released.groups.size(), 1u);
  ASSERT_EQ(released.groups[0].consumers.size(), 2u);
  EXPECT_EQ(released.groups[0].consumers[0].pending, (std::vector<StreamId>{{1, 1}, {2, 1}}));
  EXPECT_EQ(released.groups[0].consumers[1].name, "c1");

  // Redis 8.6: with a message that came by XADD IDMP.
  const ModelValue producers = read(
      "1a 01 10 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01 2f 2f 00 00 00 0f 00 02 01 00 01 01 01 81 61 02 00 01 "
      "02"
      "01 00 01 00 01 01 01 04 01 02 01 f4 d1 e7 12 a5 a2 01 00 00 09 df ff 02 01 01 04 01 ff 02 81 00 00 01 a2 a5 12 "
      "e7"
      "d2 00 01 01 00 00 02 01 01 67 01 01 01 01 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01 d2 e7 12 a5 a2 01 00 "
      "00"
      "01 01 01 63 d2 e7 12 a5 a2 01 00 00 d2 e7 12 a5 a2 01 00 00 01 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01"
      "40 64 40 64 01 01 70 01 01 69 81 00 00 01 a2 a5 12 e7 d2 00 01 00 0d 00 40 d4 38 5f 27 a2 17 6e");
  EXPECT_EQ(producers.entries.size(), 2u);
  ASSERT_TRUE(producers.producers);
  EXPECT_EQ(producers.producers->messages[0].first, "p");
  EXPECT_EQ(producers.producers->messages[0].second[0].first, "i");
}

// Redis 8.8: ARSET a 0 5 -5 3.5 007 "" abcdefgh, then ARSEEK a 8.
TEST(ReadDump, ReadsArrays) {
  ModelBuilder values;
  const std::string body =
      "1c 06 01 07 00 01 05 00 00 00 00 00 00 00 01 01 fb ff ff ff ff ff ff ff 02 02 00 00 00 00 00 00 0c 40 03 03 03 "
      "30 30 37 04 03 00 05 00 08 61 62 63 64 65 66 67 68";
  ASSERT_EQ(ReadDump(Signed(Bytes(body), 14), {}, values).reason, "");
  using Elements = std::vector<std::pair<uint64_t, std::string>>;
  EXPECT_EQ(values.last.elements, (Elements{{0, "5"}, {1, "-5"}, {2, "3.5"}, {3, "007"}, {4, ""}, {5, "abcdefgh"}}));
  EXPECT_EQ(values.last.last_inserted, 7u);
  for (const auto& [broken, reason] : std::initializer_list<std::pair<const char*, const char*>>{
           {"1c 00 00", "the value has no elements"},
           {"1c 02 00 01 03 01 78 01 03 01 79", "its indexes are not in order"},
           {"1c 01 02 05 00 03 01 78", "its insert position flag is invalid"},
           {"1c 01 01 81 ff ff ff ff ff ff ff ff 00 03 01 78", "its insert position is not a valid index"},
           {"1c 01 00 81 ff ff ff ff ff ff ff ff 03 01 78", "its indexes are not in order"},
           {"1c 01 00 00 03 08 61 62 63 64 65 66 67 68", "a short element is too long"},
           {"1c 01 00 00 02 00 00 00 00 00 00 f0 7f", "an element is not a number"},
           {"1c 01 00 00 04 01 78", "an element of kind 4"},
           {"1c 01 00 00 03 01", "the value is truncated"}}) {
    ModelBuilder none;
    EXPECT_EQ(ReadDump(Signed(Bytes(broken), 14), {}, none).reason, reason);
  }
}

TEST(ReadDump, PassesOverMetadataOfModulesThatMayBeIgnored) {
  const std::string text("\0\1v", 3);
  EXPECT_EQ(Restore(SignedPayload(KeyMetadata(1) + text, 14)).value, "v");
  const RestoredText needed = Restore(SignedPayload(KeyMetadata(0) + text, 14));
  EXPECT_EQ(needed.read, DumpRead::kUnsupportedType);
  EXPECT_EQ(needed.reason, "metadata of the class WXYZ of a module");
  EXPECT_EQ(Restore(SignedPayload(KeyMetadata(1), 14)).read, DumpRead::kBadData);
}

std::string ReasonFor(uint8_t type, const std::string& body) {
  NullVisitor ignore;
  DumpResult result = ReadDump(SignedPayload(static_cast<char>(type) + body), {}, ignore);
  EXPECT_EQ(result.read, DumpRead::kBadData);
  return result.reason;
}

TEST(ReadDump, RefusesEveryCutOfEveryType) {
  for (const CraftedValue& value : CraftedValues()) {
    for (size_t length = 0; length < value.body.size(); ++length) {
      EXPECT_NE(ReasonFor(value.type, value.body.substr(0, length)), "") << value.name << " " << length;
    }
    EXPECT_EQ(ReasonFor(value.type, value.body + "x"), "bytes follow the value") << value.name;
  }
}

TEST(ReadDump, RefusesValuesWithoutElements) {
  for (uint8_t type : {1, 2, 3, 4, 5, 14, 18}) EXPECT_EQ(ReasonFor(type, RdbLength(0)), "the value has no elements");
  for (uint8_t type : {10, 12, 13}) EXPECT_EQ(ReasonFor(type, RdbText(Ziplist({}))), "the value has no elements");
  for (uint8_t type : {16, 17, 20, 23}) EXPECT_EQ(ReasonFor(type, RdbText(Listpack({}))), "the value has no elements");
  EXPECT_EQ(ReasonFor(9, RdbText(Zipmap({}))), "the value has no elements");
  EXPECT_EQ(ReasonFor(14, RdbLength(1) + RdbText(Ziplist({}))), "the value has no elements");
}

TEST(ReadDump, RefusesDuplicatesAndScoresThatAreNoNumbers) {
  const std::string twice = "its listpack is broken: a member or field occurs twice";
  EXPECT_EQ(ReasonFor(20, RdbText(Listpack({"a", "1", "a"}))), twice);
  EXPECT_EQ(ReasonFor(16, RdbText(Listpack({"1", "a", "1", "b"}))), twice);
  EXPECT_EQ(ReasonFor(17, RdbText(Listpack({"a", "1", "a", "2"}))), twice);
  EXPECT_EQ(ReasonFor(23, RdbText(Listpack({"a", "1", "0", "a", "1", "5"}))), twice);
  Texts many;
  for (int i = 0; i < 100; ++i) many.push_back(std::to_string(i));
  many.push_back("42");
  EXPECT_EQ(ReasonFor(20, RdbText(Listpack(many))), twice);
  EXPECT_EQ(ReasonFor(9, RdbText(Zipmap({"f", "1", "f", "2"}))),
            "its zipmap is broken: a member or field occurs twice");
  for (std::string score : {"nan", "x", "", "1x", "1e999"}) {
    EXPECT_EQ(ReasonFor(17, RdbText(Listpack({"m", score}))), "its listpack is broken: a score is not a number")
        << score;
  }
  EXPECT_EQ(ReasonFor(5, RdbLength(1) + RdbText("m") + Little(0x7ff8000000000000, 8)), "a score is not a number");
  EXPECT_EQ(ReasonFor(3, RdbLength(1) + RdbText("m") + "\xfd"), "a score is not a number");
  EXPECT_EQ(ReasonFor(16, RdbText(Listpack({"a", "1", "b"}))), "its listpack is broken: its last entry is incomplete");
}

TEST(ReadDump, RefusesStreamsThatContradictThemselves) {
  const std::string good = StreamBody(2);
  auto changed = [&](std::string_view from, std::string_view to) {
    std::string body = good;
    const size_t at = body.find(from);
    EXPECT_NE(at, std::string::npos);
    return ReasonFor(kRdbTypeStream2, body.replace(at, from.size(), to));
  };
  const std::string id = Big(1001, 8) + std::string(8, '\0'), other = Big(1000, 8) + Big(5, 8);
  const std::string owner = "\x06second" + Little(1700000000002, 8) + "\x01";
  EXPECT_EQ(changed(owner + other, owner + id), "two consumers own the same pending entry");
  EXPECT_EQ(changed(owner + other, owner + Big(9, 16)), "a consumer owns an entry that is not pending in its group");
  EXPECT_EQ(changed(owner + other, "\x06second" + Little(1700000000002, 8) + RdbLength(0)),
            "a pending entry of a group belongs to none of its consumers");
  EXPECT_EQ(changed("\x06second",
                    "\x05"
                    "first"),
            "the consumers of a group are not in order of their names");
  EXPECT_EQ(changed("\x05"
                    "tails",
                    "\x07readers"),
            "its consumer groups are not in order of their names");
  const std::string length = RdbLength(4) + RdbLength(2000) + RdbLength(0);
  EXPECT_EQ(changed(length, RdbLength(5) + RdbLength(2000) + RdbLength(0)),
            "the number of entries differs from the stream's declared length");
  EXPECT_EQ(changed(length, RdbLength(4) + RdbLength(1999) + RdbLength(0)),
            "the stream's last id is below its last entry's");
  EXPECT_EQ(changed("\x10" + Big(2000, 8), "\x10" + Big(20, 8)), "its entries are not in order of their ids");
}

TEST(ReadDump, SurvivesSignedMutations) {
  std::string body = Dump(std::string(300, 'a') + "bcd" + std::string(300, 'e'));
  body.resize(body.size() - 10);
  std::mt19937 random(11);
  for (int round = 0; round < 20000; ++round) {
    std::string broken = body;
    for (unsigned i = 0; i <= random() % 3; ++i) broken[random() % broken.size()] = static_cast<char>(random());
    broken.resize(random() % (broken.size() + 1));
    std::string payload = Signed(broken);
    auto block = std::make_unique<char[]>(payload.size());
    payload.copy(block.get(), payload.size());
    EXPECT_NE(Restore({block.get(), payload.size()}).read, DumpRead::kBadFooter);
  }
}

}  // namespace
}  // namespace tessera::persistence
