#include "server/store/array_object.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace tessera::store {
namespace {

using ArrayModel = std::map<uint64_t, std::string>;
using Elements = std::vector<std::pair<uint64_t, std::string>>;

Elements Read(const Array& array, uint64_t from, uint64_t to) {
  Elements found;
  for (Array::Reader at(array, from, to); at.Next();) {
    IntScratch scratch;
    found.emplace_back(at.index(), at.value().Text(scratch));
  }
  return found;
}

Elements Read(const ArrayModel& model, uint64_t from, uint64_t to) {
  Elements found;
  for (auto at = model.lower_bound(std::min(from, to)); at != model.end() && at->first <= std::max(from, to); ++at)
    found.emplace_back(*at);
  if (from > to) std::ranges::reverse(found);
  return found;
}

std::optional<std::string> At(const Array& array, uint64_t index) {
  const uint8_t* value = array.Find(index);
  IntScratch scratch;
  if (value == nullptr) return std::nullopt;
  return std::string(Unpack(value).Text(scratch));
}

TEST(Array, SLOW_HoldsWhatAMapWouldHold) {
  std::mt19937_64 random(1);
  for (int round = 0; round < 60; ++round) {
    // Dense, sparse, at the far end; small values, and such that a block holds few or one.
    const uint64_t spread = uint64_t{1} << (random() % 40 + 4);
    const uint64_t base = round % 3 == 0 ? Array::kIndexMax - spread : 0;
    const size_t bytes_max = std::vector<size_t>{8, 60, 700, 5000}[random() % 4];
    const auto index = [&] { return base + random() % spread; };
    Array array;
    ArrayModel model;
    std::unique_ptr<Object> copy;
    ArrayModel copied;
    for (int step = 0; step < 600; ++step) {
      const uint64_t at = index(), to = index();
      switch (random() % 8) {
        case 0: {
          const uint64_t last = at + std::min<uint64_t>(Array::kIndexMax - at, random() % 200);
          const uint64_t gone = static_cast<uint64_t>(std::distance(model.lower_bound(at), model.upper_bound(last)));
          model.erase(model.lower_bound(at), model.upper_bound(last));
          ASSERT_EQ(array.EraseRange(at, last), gone);
          break;
        }
        case 1:
          ASSERT_EQ(array.Erase(at), model.erase(at) == 1);
          break;
        case 2:
          ASSERT_EQ(Read(array, at, to), Read(model, at, to));
          break;
        case 3:
          ASSERT_EQ(At(array, at).has_value(), model.contains(at));
          if (step == 300) {
            copy = array.Clone();
            copied = model;
          }
          break;
        default: {
          uint64_t place = at;
          for (uint64_t i = random() % 20; i > 0 && place < Array::kIndexMax; --i, ++place) {
            const std::string value =
                random() % 2 == 0 ? std::to_string(random() >> random() % 64) : std::string(random() % bytes_max, 'v');
            const bool is_new = !model.contains(place);
            model[place] = value;
            ASSERT_EQ(array.Set(place, value), is_new);
            ASSERT_EQ(At(array, place), value);
          }
        }
      }
      ASSERT_EQ(array.size(), model.size());
      ASSERT_EQ(array.length(), model.empty() ? 0 : model.rbegin()->first + 1);
    }
    array.CheckInvariants();
    ASSERT_EQ(Read(array, 0, Array::kIndexMax), Read(model, 0, Array::kIndexMax));
    ASSERT_EQ(Read(array, Array::kIndexMax, 0), Read(model, Array::kIndexMax, 0));
    if (copy == nullptr) continue;
    ASSERT_EQ(Read(static_cast<const Array&>(*copy), 0, Array::kIndexMax), Read(copied, 0, Array::kIndexMax));
  }
}

TEST(Array, TakesLittleMoreThanItsValues) {
  const auto bytes_per_value = [](uint64_t step) {
    Array array;
    constexpr uint64_t kCount = 100000;
    for (uint64_t i = 0; i < kCount; ++i) array.Set(i * step, "seven77");
    return static_cast<double>(array.MemoryBytes()) / kCount;
  };
  EXPECT_LT(bytes_per_value(1), 11);  // 8 packed
  EXPECT_LT(bytes_per_value(10), 16);
  EXPECT_LT(bytes_per_value(1000), 40);  // each in a block of its own
}

}  // namespace
}  // namespace tessera::store
