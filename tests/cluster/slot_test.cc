#include "cluster/base/slot.h"

#include <gtest/gtest.h>

#include <random>
#include <string>

#include "cluster/base/hash_prefixes.h"

namespace tessera::cluster {
namespace {

// The definition, a bit at a time.
uint16_t SlowCrc16(std::string_view bytes) {
  uint16_t crc = 0;
  for (unsigned char c : bytes) {
    crc = static_cast<uint16_t>(crc ^ (c << 8));
    for (int bit = 0; bit < 8; ++bit) crc = static_cast<uint16_t>((crc << 1) ^ ((crc & 0x8000) ? 0x1021 : 0));
  }
  return crc;
}

TEST(Crc16, GivesTheCheckValueOfTheSpecification) {
  EXPECT_EQ(Crc16("123456789"), 0x31c3);
  EXPECT_EQ(Crc16(""), 0);
}

TEST(Crc16, AgreesWithItsDefinitionForEveryLength) {
  std::mt19937 random(1);
  std::string bytes;
  for (int n = 0; n < 300; ++n) {
    EXPECT_EQ(Crc16(bytes), SlowCrc16(bytes)) << n;
    bytes.push_back(static_cast<char>(random()));
  }
}

TEST(OrdinarySlotOf, GivesTheSlotsOfTheWalkthrough) {
  EXPECT_EQ(OrdinarySlotOf("k1"), 12706);
  EXPECT_EQ(OrdinarySlotOf("k2"), 449);
  EXPECT_EQ(OrdinarySlotOf("k3"), 4576);
  EXPECT_EQ(OrdinarySlotOf("k4"), 8455);
}

TEST(OrdinarySlotOf, HashesOnlyTheHashTag) {
  EXPECT_EQ(OrdinarySlotOf("{user1000}.following"), OrdinarySlotOf("user1000"));
  EXPECT_EQ(OrdinarySlotOf("{user1000}.following"), OrdinarySlotOf("{user1000}.followers"));
  EXPECT_EQ(OrdinarySlotOf("a{b}c{d}"), OrdinarySlotOf("b"));          // the first tag counts
  EXPECT_EQ(OrdinarySlotOf("foo{{bar}}zap"), OrdinarySlotOf("{bar"));  // to the first closing brace
}

TEST(OrdinarySlotOf, HashesTheWholeKeyWhenTheTagIsEmptyOrOpen) {
  for (std::string key : {"foo{}{bar}", "{}", "{", "}", "a{b", "a}b{", "{}x"})
    EXPECT_EQ(OrdinarySlotOf(key), Crc16(key) & 16383) << key;
}

TEST(HashPrefixes, HashTheShortestMatchUnlessTheKeyHasATag) {
  const HashPrefixes prefixes = HashPrefixes::Parse("wp:*: bull:*: wp: */x").value_or(HashPrefixes());
  const std::pair<std::string_view, std::string_view> cases[] = {{"bull:mail:1:lock", "bull:mail:"},
                                                                 {"bull:mail:", "bull:mail:"},
                                                                 {"bull::1", "bull::"},
                                                                 {"bull:mail", "bull:mail"},
                                                                 {"bull:", "bull:"},
                                                                 {"wp:posts:1", "wp:"},
                                                                 {"wp:{a}", "a"},
                                                                 {"wp:{}", "wp:"},
                                                                 {"a/xy", "a/x"},
                                                                 {"a/b/xy", "a/b/xy"},
                                                                 {"", ""}};
  for (const auto& [key, hashed] : cases) EXPECT_EQ(prefixes.SlotOf(key), OrdinarySlotOf(hashed)) << key;
}

TEST(HashPrefixes, IgnoreOrderAndRefuseGlobs) {
  EXPECT_TRUE(HashPrefixes::Parse(" b:  a: b:") == HashPrefixes::Parse("a: b:"));
  for (const char* text : {"*", "a:*", "a**:", "{a}", "a:,b:", "a?", "a: # comment", "a\n"})
    EXPECT_FALSE(HashPrefixes::Parse(text)) << text;
}

TEST(OrdinarySlotOf, TakesBinaryAndEmptyKeys) {
  EXPECT_EQ(OrdinarySlotOf(""), 0);
  std::string key("\0{\xff}", 4);
  EXPECT_EQ(OrdinarySlotOf(key), OrdinarySlotOf("\xff"));
}

}  // namespace
}  // namespace tessera::cluster
