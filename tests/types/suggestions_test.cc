// Suggestions are part of search, but their code is in the library of the types.
#include <gtest/gtest.h>

#include "server/search/suggestions/suggestion_set.h"
#include "tests/types/round_trip.h"

namespace tessera::search {
namespace {

TEST(Suggestions, CompleteByPrefixAndScore) {
  SuggestionSet set(1);
  for (const Suggestion& one : {Suggestion{"Hello", 1, "payload"}, {"helps", 5}, {"hallo", 2}, {"world", 9}})
    set.Put(one);
  const auto loaded = SavedAndLoaded(set);
  ASSERT_TRUE(loaded);
  const auto complete = [&](std::string_view prefix, bool fuzzy, size_t count) {
    std::string texts;
    std::vector<Suggestion> found;
    loaded->Complete(prefix, fuzzy, count, found).RunToEnd();
    for (const Suggestion& one : found) texts.append(one.text).append(" ");
    return texts;
  };
  EXPECT_EQ(complete("HEL", false, 9), "helps Hello ");
  EXPECT_EQ(complete("hel", false, 1), "helps ");
  EXPECT_EQ(complete("hel", true, 9), "helps Hello hallo ");
  EXPECT_EQ(loaded->Find("Hello").value().payload, "payload");
  EXPECT_TRUE(loaded->Erase("helps"));
  EXPECT_EQ(complete("hel", false, 9), "Hello ");
}

}  // namespace
}  // namespace tessera::search
