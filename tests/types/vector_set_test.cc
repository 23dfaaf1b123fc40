#include <gtest/gtest.h>

#include <map>
#include <random>

#include "server/types/vector_set/codec.h"
#include "server/types/vector_set/filter.h"
#include "tests/types/round_trip.h"

namespace tessera::vector_set {
namespace {

TEST(VectorSet, FilterExpressions) {
  constexpr std::string_view kAttributes = R"({"skip":{"a":"}"},"year":1984,"genre":"dr\u0061ma","tags":["x",2]})";
  for (const char* text : {".year >= 1980 and .genre == 'drama'", "2 in .tags", "'ram' in .genre", "2 ** 3 ** 2 == 512",
                           "1 + 2 * 3 == 7", "1 or 0 and 0", "not (.year % 2)"}) {
    Filter filter(text, 1000);
    EXPECT_TRUE(!filter.error() && filter.Matches(kAttributes)) << text;
  }
  for (const char* text : {".year < 1984", ".missing or 1", ".genre in ['a', 'b']", ".a"}) {
    Filter filter(text, 1000);
    EXPECT_TRUE(!filter.error() && !filter.Matches(kAttributes)) << text;
  }
  for (const char* text : {"1 +", "(1", "1)", "1 2", "'a", "[1"}) EXPECT_TRUE(Filter(text, 1000).error()) << text;
}

TEST(VectorSet, MembersKeepTheirVectorsThroughRemovalAndLoading) {
  for (const Quantisation kind : {Quantisation::kNone, Quantisation::kInt8}) {
    std::mt19937 random(1);
    Value value(VectorSet(8, kind, 4, {}));
    std::map<std::string, std::vector<float>> model;
    for (int step = 0; step < 500; ++step) {
      const std::string name = std::to_string(random() % 250);
      if (model.contains(name) && random() % 2 == 0) {
        value.set.Remove(value.set.members.Find(name).value());
        model.erase(name);
        continue;
      }
      model[name].resize(8);
      for (float& number : model[name]) number = static_cast<float>(random() % 2001) / 1000 - 1;
      value.set.Put(name, model[name], 20);
    }
    const auto loaded = SavedAndLoaded(value);
    ASSERT_TRUE(loaded);
    const VectorSet& set = loaded->set;
    ASSERT_EQ(set.members.size(), model.size());
    size_t found = 0;
    for (const auto& [name, vector] : model) {
      const Slot slot = set.members.Find(name).value();
      const std::vector<float> stored = set.VectorAt(slot);
      for (size_t i = 0; i < 8; ++i) ASSERT_NEAR(stored[i], vector[i], kind == Quantisation::kNone ? 1e-6 : 1.0 / 127);
      found += set.Find(vector, {.k = 1, .ef = 20}).neighbours.at(0).slot == slot;
    }
    EXPECT_GE(found, model.size() * 95 / 100);
  }
}

// Enough members to split the chunks of the sorted list, and then to empty them.
TEST(VectorSet, MembersStayInOrderAndCopiesStayUnchanged) {
  std::mt19937 random(2);
  const auto names_of = [](const Members& members) {
    std::vector<std::string> names;
    members.VisitFrom("", [&](std::string_view name) {
      names.emplace_back(name);
      return true;
    });
    return names;
  };
  Members members;
  std::vector<std::string> by_slot;
  for (int i = 0; i < 2500; ++i) members.Add({.name = by_slot.emplace_back(std::to_string(i * 7 % 2500))});
  const Members copy = members;
  std::vector<std::string> sorted = by_slot;
  std::ranges::sort(sorted);
  while (!by_slot.empty()) {
    const auto slot = static_cast<Slot>(random() % by_slot.size());
    ASSERT_EQ(members.Find(by_slot[slot]).value(), slot);
    members.Remove(slot);
    ASSERT_FALSE(members.Find(by_slot[slot]));
    std::swap(by_slot[slot], by_slot.back());
    by_slot.pop_back();
  }
  EXPECT_TRUE(names_of(members).empty());
  EXPECT_TRUE(names_of(copy) == sorted);
}

TEST(VectorSet, SquareProjectionKeepsLengths) {
  const std::vector<float> projected = Projection::Create(4, 4).Apply(std::vector<float>{1, 2, 2, 4});
  float square = 0;
  for (const float number : projected) square += number * number;
  EXPECT_FLOAT_EQ(square, 25);
}

}  // namespace
}  // namespace tessera::vector_set
