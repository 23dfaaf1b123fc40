#include <gtest/gtest.h>

#include <bit>
#include <cmath>
#include <random>

#include "server/types/json/arithmetic.h"
#include "server/types/json/cbor.h"
#include "server/types/json/parser.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

TEST(JsonValues, DoublesKeepTheirBitsThroughText) {
  std::mt19937_64 random(1);
  Parser parser;
  for (int round = 0; round < 3000; ++round) {
    const double number =
        round % 2 == 0 ? std::bit_cast<double>(random()) : std::ldexp(static_cast<double>(random()), -(round % 90));
    if (!std::isfinite(number)) continue;
    const Document read = parser.Parse(Document::OfDouble(number).view().Text()).value();
    ASSERT_EQ(read.view().kind(), Kind::kDouble) << number;
    ASSERT_EQ(std::bit_cast<uint64_t>(read.view().AsDouble()), std::bit_cast<uint64_t>(number));
  }
}

TEST(JsonValues, QuotingKeepsEveryByte) {
  std::mt19937 random(2);
  for (int round = 0; round < 2000; ++round) {
    std::string bytes(random() % 40, '\0');
    for (char& byte : bytes) byte = static_cast<char>(random() % (round % 2 == 0 ? 256 : 96));
    const std::string quoted = Quoted(bytes);
    ASSERT_EQ(Unquoted(quoted), bytes);
    ASSERT_EQ(UnquotedSize(quoted), bytes.size());
    // A block of the exact size lets the sanitizer detect a read past the end.
    const std::vector<char> block(quoted.begin(), quoted.end());
    ASSERT_TRUE(SkipValue(block.data(), block.data() + block.size()) == block.data() + block.size());
  }
}

TEST(JsonValues, ArithmeticRefusesOverflow) {
  const auto result = [](Operation operation, std::string_view a, std::string_view b) {
    return std::string(Calculate(operation, View(a), View(b)).view().slot());
  };
  EXPECT_EQ(result(Operation::kAdd, "1", "2.0"), "3.0");
  EXPECT_EQ(result(Operation::kAdd, "9223372036854775807", "1"), "");
  EXPECT_EQ(result(Operation::kPower, "-2", "63"), "-9223372036854775808");
  EXPECT_EQ(result(Operation::kPower, "2", "64"), "");
  EXPECT_EQ(result(Operation::kRemainder, "1", "0"), "");
  EXPECT_EQ(result(Operation::kMultiply, "1e308", "10"), "");
}

TEST(JsonValues, CborIsReadOnlyIfComplete) {
  const std::string_view bytes = "\xa1\x61k\x84\x18\x64\x20\xf5\xf6";
  EXPECT_EQ(CborToText(bytes).value(), R"({"k":[100,-1,true,null]})");
  for (size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(CborToText(bytes.substr(0, size))) << size;
}

}  // namespace
}  // namespace tessera::json
