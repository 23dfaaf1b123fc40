#include "protocol/ascii.h"

#include <gtest/gtest.h>

namespace tessera::protocol {
namespace {

using Parts = std::vector<std::string_view>;

TEST(Ascii, OnlyLettersChangeTheirCase) {
  EXPECT_EQ(LowerAscii("@AZ[`az{\xc4"), "@az[`az{\xc4");
  EXPECT_EQ(UpperAscii("@AZ[`az{\xe4"), "@AZ[`AZ{\xe4");
}

TEST(Ascii, FieldsMayBeEmptyButWordsMayNot) {
  EXPECT_EQ(SplitFields(",a,,b,", ','), (Parts{"", "a", "", "b", ""}));
  EXPECT_EQ(SplitFields("", ','), Parts{""});
  EXPECT_EQ(SplitWords(", a,, bc", ", "), (Parts{"a", "bc"}));
  EXPECT_EQ(SplitWords(" ", ", "), Parts{});
}

}  // namespace
}  // namespace tessera::protocol
