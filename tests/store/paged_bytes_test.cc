#include "server/store/paged_bytes.h"

#include <gtest/gtest.h>

#include <random>
#include <string>
#include <vector>

namespace tessera::store {
namespace {

struct PagedCopy {
  PagedBytes bytes;
  std::string expected;
};

TEST(PagedBytes, CopiesKeepTheirBytesUnderRandomWrites) {
  std::mt19937_64 random(1);
  for (const size_t size : {1, 100, 4088, 4089, 30'000, 1'100'000}) {
    std::vector<PagedCopy> copies = {{PagedBytes(size), std::string(size, '\0')}};
    for (int step = 0; step < 3000; ++step) {
      const size_t which = random() % copies.size();
      if (random() % 200 == 0) copies.push_back(copies[which]);
      PagedCopy& copy = copies[which];
      // Most writes are short and near each other, so that patches fill up.
      const size_t offset = random() % (random() % 4 == 0 ? size : std::min<size_t>(size, 9000));
      const size_t length = std::min<size_t>(size - offset, random() % (random() % 100 == 0 ? 10'000 : 9));
      const std::string written(length, static_cast<char>(random() % 3));
      copy.bytes.Write(offset, written);
      copy.expected.replace(offset, length, written);
      const size_t around = offset - std::min<size_t>(offset, 5), count = std::min<size_t>(size - around, 20);
      ASSERT_EQ(copy.bytes.Read(around, count), copy.expected.substr(around, count));
      if (copies.size() > 1 && random() % 200 == 0) copies.erase(copies.begin() + static_cast<ptrdiff_t>(which));
    }
    for (const PagedCopy& copy : copies) EXPECT_TRUE(copy.bytes.Read(0, size) == copy.expected) << size;
  }
}

TEST(PagedBytes, AHugeArrayNeedsOnlyThePagesThatAreWritten) {
  constexpr uint64_t kCount = uint64_t{1} << 37;
  PagedBytes bytes(kCount * sizeof(uint64_t));
  for (const uint64_t index : {uint64_t{0}, kCount / 3, kCount - 1}) bytes.Set(index, index + 1);
  for (const uint64_t index : {uint64_t{0}, kCount / 3, kCount - 1}) EXPECT_EQ(bytes.Get<uint64_t>(index), index + 1);
  EXPECT_EQ(bytes.Get<uint64_t>(kCount / 2), 0u);
}

}  // namespace
}  // namespace tessera::store
