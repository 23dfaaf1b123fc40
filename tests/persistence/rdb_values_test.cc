// Values through the RDB writer and back through the reader.
#include <gtest/gtest.h>

#include <memory>
#include <random>

#include "fmt/format.h"
#include "persistence/rdb/rdb_reader.h"
#include "persistence/rdb/rdb_writer.h"
#include "tests/persistence/crafted_values.h"
#include "tests/persistence/value_model.h"

namespace tessera::persistence {
namespace {

std::string Image(const std::map<uint32_t, ModelDatabase>& databases, RdbWriterOptions options = {}) {
  std::string out;
  RdbWriter writer(&out, options);
  writer.Header({});
  Walk(databases, writer);
  writer.End();
  return out;
}

struct ValuesReading {
  ModelBuilder values;
  RdbRead end = RdbRead::kNeedMore;
  RdbError error;
  uint64_t steps = 0;
};

void ReadValues(std::string_view bytes, size_t piece, RdbReaderOptions options, ValuesReading* reading) {
  RdbReader reader(options);
  while (true) {
    reading->end = reader.Next(&reading->values);
    if (reading->end == RdbRead::kRecord) {
      ++reading->steps;
      const RdbRecord& record = reader.record();
      if (record.kind == RdbRecord::Kind::kSelectDb) reading->values.Select(record.database);
      if (record.kind == RdbRecord::Kind::kString) reading->values.PutString(record.entry, record.value);
      if (record.kind == RdbRecord::Kind::kValue) {
        EXPECT_EQ(record.entry.key, reading->values.last_key);
        EXPECT_FALSE(reading->values.in_value());
      }
      if (record.kind == RdbRecord::Kind::kValuePart) {
        EXPECT_FALSE(record.entry.key.empty());
      }
    } else if (reading->end == RdbRead::kNeedMore && !bytes.empty()) {
      std::vector<char> block(bytes.begin(), bytes.begin() + static_cast<ptrdiff_t>(std::min(piece, bytes.size())));
      bytes.remove_prefix(block.size());
      reader.Feed({block.data(), block.size()});
    } else {
      break;
    }
  }
  reading->error = reading->end == RdbRead::kNeedMore ? reader.CutShort() : reader.error();
}

ValuesReading ReadValues(std::string_view bytes, size_t piece = std::string_view::npos, RdbReaderOptions options = {}) {
  ValuesReading reading;
  ReadValues(bytes, piece, options, &reading);
  return reading;
}

std::map<uint32_t, ModelDatabase> Sample() { return {{0, SampleValues()}, {7, SampleValues()}}; }

TEST(RdbValues, ComeBackAsTheyWere) {
  auto sample = Sample();
  for (bool compress : {false, true}) {
    ValuesReading reading = ReadValues(Image(Sample(), {.compress = compress}));
    ASSERT_EQ(reading.end, RdbRead::kEnd) << reading.error.ToText();
    for (const auto& [key, value] : sample[0]) EXPECT_TRUE(reading.values.databases[0][key] == value) << key;
    EXPECT_TRUE(reading.values.databases == Sample());
  }
}

TEST(RdbValues, ComeBackFromPiecesOfAnySize) {
  std::string image = Image(Sample());
  for (size_t piece : {1, 2, 3, 5, 17, 100, 1000, 4096}) {
    ValuesReading reading = ReadValues(image, piece);
    ASSERT_EQ(reading.end, RdbRead::kEnd) << reading.error.ToText();
    EXPECT_TRUE(reading.values.databases == Sample());
  }
}

TEST(RdbValues, OfAFileCutAnywhereAreAPrefix) {
  // Fed byte by byte, a reader is at each of them what it would be at the end of a file cut there.
  const std::string image = Image({{0, SampleValues()}});
  const ModelDatabase whole = SampleValues();
  RdbReader reader;
  ModelBuilder values;
  for (size_t length = 0; length < image.size(); ++length) {
    RdbRead read;
    while ((read = reader.Next(&values)) == RdbRead::kRecord) {
      if (reader.record().kind == RdbRecord::Kind::kString) {
        values.PutString(reader.record().entry, reader.record().value);
      }
    }
    ASSERT_EQ(read, RdbRead::kNeedMore) << length << " " << reader.error().ToText();
    ASSERT_LE(reader.CutShort().offset, length);
    const ModelDatabase& before = values.databases[0];
    ASSERT_LE(before.size(), whole.size());
    ASSERT_TRUE(before.empty() || values.last == whole.at(values.last_key)) << length;
    reader.Feed(std::string_view(image).substr(length, 1));
  }
  EXPECT_EQ(reader.Next(&values), RdbRead::kEnd);
  EXPECT_EQ(values.databases[0].size(), whole.size());
}

TEST(RdbValues, SurviveMutationWithoutTheChecksumsHelp) {
  std::string image = Image({{0, SampleValues()}}, {.compress = false});
  std::mt19937 random(3);
  for (int round = 0; round < 800; ++round) {
    std::string broken = image;
    for (unsigned i = 0; i <= random() % 4; ++i)
      broken[9 + random() % (broken.size() - 9)] = static_cast<char>(random());
    ValuesReading reading = ReadValues(broken, 1 + random() % 20000, {.verify_checksum = false});
    if (reading.end == RdbRead::kError) {
      ASSERT_FALSE(reading.error.reason.empty());
      ASSERT_LE(reading.error.offset, broken.size());
    }
  }
}

TEST(RdbValues, FlowInBoundedSteps) {
  // 200,000 members of a set, drained part by part and read in small pieces.
  constexpr uint64_t kMembers = 200000;
  std::string out, image;
  RdbWriter writer(&out, {});
  writer.Header({});
  writer.Database(0, 1, 0);
  writer.BeginSet({.key = "large"}, kMembers);
  for (uint64_t i = 0; i < kMembers; ++i) {
    writer.Item(fmt::format("member:{}", i));
    EXPECT_LT(out.size(), 200u);
    image += out;
    out.clear();
  }
  writer.EndValue();
  writer.End();
  image += out;
  ValuesReading reading = ReadValues(image, 10000);
  ASSERT_EQ(reading.end, RdbRead::kEnd) << reading.error.ToText();
  EXPECT_EQ(reading.values.last.items.size(), kMembers);
  EXPECT_GT(reading.steps, 100u);
}

TEST(RdbValues, LongStringsAreToldInBoundedSteps) {
  std::mt19937 random(1);
  std::string noise(1 << 20, ' ');
  for (char& c : noise) c = static_cast<char>(random());
  for (const std::string& value : {std::string(3 << 20, 'x'), noise, std::string(1 << 20, 'x') + noise}) {
    std::string out, image;
    RdbWriter writer(&out, {});
    writer.Header({});
    writer.Database(0, 1, 0);
    const EntryHeader header{.key = "long", .expiry_ms = 77};
    bool more = true;
    for (int steps = 0; more; ++steps) {
      more = writer.StringStep(header, value);
      EXPECT_LT(out.size(), 100u << 10);
      EXPECT_LT(steps, 200);
      image += out;
      out.clear();
    }
    writer.End();
    image += out;
    EXPECT_LT(image.size(), value.size() + 200);
    const ValuesReading reading = ReadValues(image, 10000);
    ASSERT_EQ(reading.end, RdbRead::kEnd) << reading.error.ToText();
    EXPECT_TRUE(reading.values.databases.at(0).at("long").text == value);
  }
}

TEST(RdbValues, StreamNodesHoldAHundredEntries) {
  for (uint64_t length : {1, 99, 100, 101, 200, 201}) {
    ModelValue stream;
    stream.kind = ModelValue::Kind::kStream;
    for (uint64_t i = 1; i <= length; ++i) stream.entries.push_back({{i, 0}, {"f", std::to_string(i)}});
    stream.first_id = {1, 0};
    stream.last_id = {length, 0};
    stream.entries_added = length;
    ValuesReading reading = ReadValues(Image({{0, {{"s", stream}}}}));
    ASSERT_EQ(reading.end, RdbRead::kEnd) << reading.error.ToText();
    EXPECT_TRUE(reading.values.last == stream) << length;
  }
}

TEST(RdbValues, ErrorsNameTheKeyAndTheValueCanBeRefused) {
  std::string image = Image({{0, {{"list", SampleValues()["list"]}}}}, {.compress = false});
  RdbReader reader;
  ModelBuilder values;
  reader.Feed(image);
  while (reader.Next(&values) == RdbRead::kRecord && reader.record().kind != RdbRecord::Kind::kValue) {
  }
  EXPECT_EQ(RefusalOf(reader.record(), "out of memory").reason, "key \"list\": out of memory");

  ValuesReading cut = ReadValues(image.substr(0, image.size() - 500));
  EXPECT_NE(cut.error.reason.find("inside the value of key \"list\""), std::string::npos) << cut.error.reason;
}

std::string FileWith(std::string_view records) {
  return "REDIS0014" + std::string(records) + "\xff" + std::string(8, '\0');
}

TEST(RdbValues, StopWithNameAndPositionAtTypesThatCannotBeRead) {
  const std::string before =
      "\xfa\x01"
      "a\x01"
      "b";
  const std::string module_id = "\x81" + Big(0x4a51e5f7c2d5b401, 8);
  ValuesReading module = ReadValues(FileWith(before +
                                             "\x07\x03"
                                             "key" +
                                             module_id + "\x00"));
  EXPECT_EQ(module.end, RdbRead::kError);
  EXPECT_EQ(module.error.offset, 9 + before.size());
  EXPECT_EQ(module.error.reason,
            "The RDB file contains module data I can't load: key \"key\" holds a value of the module " +
                RdbModuleName(0x4a51e5f7c2d5b401) + " (type 7), which is not available");
  EXPECT_FALSE(module.error.advice.empty());
  ValuesReading newer =
      ReadValues(FileWith("\x2a\x03"
                          "key\x01"
                          "v"));
  EXPECT_EQ(newer.error.reason,
            "Unknown RDB encoding type 42 of key \"key\": the data is damaged, or comes from a newer server");
  EXPECT_EQ(ReadValues(FileWith("\x08\x03"
                                "key\x01"
                                "v"))
                .error.reason,
            "unknown record type 8");
  EXPECT_EQ(ReadValues(FileWith("\x06\x03"
                                "key\x01"
                                "v"))
                .error.reason,
            "key \"key\" holds a module value before its release (type 6)");
  EXPECT_EQ(RdbModuleName(0), "AAAAAAAAA");
  ValuesReading broken =
      ReadValues(FileWith("\x0b\x03"
                          "key" +
                          RdbText(Intset(2, {2, 1}))));
  EXPECT_EQ(
      broken.error.reason,
      "key \"key\" (set of integers, type 11): its set of integers is broken: its numbers are not in ascending order");
  EXPECT_EQ(broken.error.offset, 14u);
}

TEST(RdbValues, OfKeysWithMetadataOfModulesAreReadWhenTheMetadataMayBeIgnored) {
  const std::string text("\x00\x01k\x01v", 5);
  for (size_t piece : {1, 100}) {
    const ValuesReading read = ReadValues(FileWith(KeyMetadata(1) + text), piece);
    ASSERT_EQ(read.end, RdbRead::kEnd) << read.error.ToText();
    EXPECT_EQ(read.values.databases.at(0).at("k").text, "v");
    const ValuesReading refused = ReadValues(FileWith("\xf9\x01" + KeyMetadata(0) + text), piece);
    EXPECT_EQ(
        refused.error.reason,
        "The RDB file contains module data I can't load: key \"k\" has metadata of the class WXYZ, whose module is "
        "not available");
  }
}

TEST(RdbValues, OfValkeyAreReadByItsNumbers) {
  const std::string slot_import = "\xf3" + RdbText("4e51d65e") + "\x01\x62\xef\x62\xef";
  const std::string records = slot_import + "\x16\x01h" + ValkeyHashBody() + std::string("\xff") + std::string(8, '\0');
  for (size_t piece : {1, 100}) {
    const ValuesReading read = ReadValues("VALKEY080" + records, piece);
    ASSERT_EQ(read.end, RdbRead::kEnd) << read.error.ToText();
    const ModelValue& hash = read.values.databases.at(0).at("h");
    EXPECT_EQ(hash.pairs, (decltype(hash.pairs){{"then", "1", 4102444800000}, {"never", "2", kNoExpiry}}));
  }
  EXPECT_EQ(ReadValues("VALKEY080\x18\x01h" + ValkeyHashBody()).error.reason,
            "Unknown RDB encoding type 24 of key \"h\": the data is damaged, or comes from a newer server");
}

TEST(RdbValues, WithoutElementsAreSkippedAndSlotHintsToo) {
  RdbReader reader;
  ModelBuilder values;
  reader.Feed(FileWith("\xf4\x05\x01\x01\xfc" + Little(4102444800123, 8) + "\x01\x01k" + RdbLength(0) + "\x02\x01s" +
                       RdbLength(1) + RdbText("m")));
  ASSERT_EQ(reader.Next(&values), RdbRead::kRecord);
  EXPECT_EQ(reader.record().kind, RdbRecord::Kind::kNoValue);
  EXPECT_EQ(reader.record().entry.key, "k");
  ASSERT_EQ(reader.Next(&values), RdbRead::kRecord);
  EXPECT_EQ(reader.record().kind, RdbRecord::Kind::kValue);
  EXPECT_EQ(reader.record().entry.expiry_ms, kNoExpiry);
  EXPECT_EQ(values.last.items, Texts{"m"});
  EXPECT_EQ(reader.Next(&values), RdbRead::kEnd);
}

// How a file ends for a reader that passes the values over, and the keys it saw.
std::pair<RdbRead, Texts> Skim(std::string_view bytes, size_t piece, RdbError* error = nullptr) {
  RdbReader reader({.skim = true});
  Texts keys;
  while (true) {
    const RdbRead read = reader.Next();
    if (read == RdbRead::kRecord) {
      if (reader.record().kind == RdbRecord::Kind::kValue) keys.emplace_back(reader.record().entry.key);
    } else if (read == RdbRead::kNeedMore && !bytes.empty()) {
      reader.Feed(bytes.substr(0, piece));
      bytes.remove_prefix(std::min(piece, bytes.size()));
    } else {
      if (error != nullptr) *error = read == RdbRead::kNeedMore ? reader.CutShort() : reader.error();
      return {read, keys};
    }
  }
}

TEST(RdbValues, OfEveryTypeCanBePassedOver) {
  std::string records;
  Texts names;
  for (const CraftedValue& value : CraftedValues()) {
    records += static_cast<char>(value.type) + RdbText(value.name) + value.body;
    names.push_back(value.name);
  }
  std::string file = "REDIS0012" + records + "\xff";
  file += Little(Crc64(0, file), 8);
  for (size_t piece : {size_t{1}, size_t{7}, size_t{100}, file.size()})
    EXPECT_EQ(Skim(file, piece), std::pair(RdbRead::kEnd, names)) << piece;
  for (size_t length = 0; length < file.size(); length += 13)
    EXPECT_EQ(Skim(file.substr(0, length), 4096).first, RdbRead::kNeedMore) << length;
  // What no length tells, the checksum does.
  RdbError error;
  file[file.size() - 20] ^= 1;
  EXPECT_EQ(Skim(file, 4096, &error).first, RdbRead::kError);
  EXPECT_NE(error.reason.find("Wrong RDB checksum"), std::string::npos) << error.reason;
  EXPECT_EQ(Skim(Image(Sample()), 1000).second.size(), 2 * SampleValues().size());
  EXPECT_EQ(Skim("REDIS0012\x2a\x03key\x01v", 100, &error).first, RdbRead::kError);
  EXPECT_NE(error.reason.find("type 42 of key \"key\""), std::string::npos) << error.reason;
}

TEST(RdbValues, OfEveryCraftedTypeComeInPiecesAsTheyComeWhole) {
  std::string records;
  for (const CraftedValue& value : CraftedValues()) {
    records += static_cast<char>(value.type) + RdbText(value.name) + value.body;
  }
  ValuesReading whole = ReadValues(FileWith(records));
  ASSERT_EQ(whole.end, RdbRead::kEnd) << whole.error.ToText();
  EXPECT_EQ(whole.values.databases[0].size(), CraftedValues().size());
  for (size_t piece : {1, 3, 100})
    EXPECT_TRUE(ReadValues(FileWith(records), piece).values.databases == whole.values.databases);
  const ModelValue& expiring = whole.values.databases[0]["hash with field expiries"];
  EXPECT_EQ(expiring.pairs[1], std::make_tuple("first", "2", 4102444800000));
  EXPECT_EQ(expiring.pairs[2], std::make_tuple("later", "3", 4102444800000 + 69999));
  const ModelValue& stream = whole.values.databases[0]["stream of the third kind"];
  EXPECT_EQ(stream.entries.size(), 4u);
  EXPECT_EQ(stream.entries[1].first, (StreamId{1001, 0}));
  EXPECT_EQ(stream.entries[1].second, (std::vector<std::string>{"other", "value"}));
  EXPECT_EQ(stream.groups[0].consumers[0].active_ms, 1700000000001);
}

}  // namespace
}  // namespace tessera::persistence
