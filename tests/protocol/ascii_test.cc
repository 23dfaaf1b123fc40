#include "protocol/ascii.h"

#include <gtest/gtest.h>

namespace tessera::protocol {
namespace {

using Parts = std::vector<std::string_view>;

TEST(Ascii, OnlyLettersChangeTheirCase) {
  EXPECT_EQ(LowerAscii("@AZ[`az{\xc4"), "@az[`az{\xc4");
  EXPECT_EQ(UpperAscii("@AZ[`az{\xe4"), "@AZ[`AZ{\xe4");
}

TEST(Ascii, WordsAreNeverEmpty) {
  EXPECT_EQ(SplitWords(", a,, bc", ", "), (Parts{"a", "bc"}));
  EXPECT_EQ(SplitWords(" ", ", "), Parts{});
}

TEST(Ascii, OnlyTheEndsAreTrimmed) {
  EXPECT_EQ(Trimmed(" \ta b\r\n"), "a b");
  EXPECT_EQ(Trimmed("-+ a-b-", "+-"), " a-b");
  EXPECT_EQ(Trimmed(" \n"), "");
  EXPECT_EQ(Trimmed(std::string_view("\0a", 2)).size(), 2u);
}

}  // namespace
}  // namespace tessera::protocol
