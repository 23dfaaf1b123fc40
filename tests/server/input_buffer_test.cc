#include "server/requests/input_buffer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <string>

#include "server/base/processor/streaming_copy.h"
#include "server/requests/request_reader.h"

namespace tessera {
namespace {

std::string SeededBytes(size_t size) {
  std::mt19937 random(size);
  std::string bytes(size, '\0');
  std::ranges::generate(bytes, [&] { return static_cast<char>(random()); });
  return bytes;
}

TEST(InputBuffer, PassesALargeBlockOnToTheNextLargeRequest) {
  InputBlock spare;
  InputBuffer first, small, second;
  first.Reserve(300'000, spare);
  const char* const block = first.Unused().data();
  const std::string bytes = SeededBytes(300'000);
  std::ranges::copy(bytes, first.Unused().begin());
  first.Commit(bytes.size());
  first.Consume(bytes.size() - 10, spare);
  EXPECT_EQ(first.view(), bytes.substr(bytes.size() - 10));
  EXPECT_EQ(first.capacity(), 10u);
  small.Reserve(100'000, spare);
  EXPECT_EQ(small.capacity(), 100'000u);
  second.Reserve(290'000, spare);
  EXPECT_EQ(second.Unused().data(), block);
  EXPECT_EQ(spare.capacity, 0u);
}

TEST(RequestReader, ReadsALargeValueAndItsOptionsWithoutMovingThem) {
  const std::string value = SeededBytes(200'000);
  const std::string request = "*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$200000\r\n" + value + "\r\n$2\r\nEX\r\n$2\r\n60\r\n";
  std::vector<char> shared(kBytesPerRead);
  InputBlock spare;
  RequestReader reader;
  ParsedRequests requests;
  std::string_view unread = request;
  for (size_t commands : {0u, 1u}) {
    const std::span<char> into = reader.PrepareRead(shared, SIZE_MAX, /*may_guess=*/true, spare);
    const size_t got = unread.copy(into.data(), into.size());
    unread.remove_prefix(got);
    const std::string_view bytes = reader.CommitRead(got);
    reader.ParseAhead(bytes, 0, 1, requests);
    ASSERT_EQ(requests.count, commands);
    if (commands == 0) reader.Consume(bytes, 0, spare);
  }
  EXPECT_EQ(requests.argv[0], (std::vector<std::string_view>{"SET", "k", value, "EX", "60"}));
}

TEST(RequestReader, ParsesLittleAheadWhileRequestsAreInterrupted) {
  std::string pipeline;
  for (size_t i = 0; i < 2 * kRequestsAhead; ++i) pipeline += "*1\r\n$4\r\nPING\r\n";
  RequestReader reader;
  ParsedRequests requests;
  const auto parse = [&] {
    reader.ParseAhead(pipeline, 0, kRequestsAhead, requests);
    return requests.count;
  };
  EXPECT_EQ(parse(), kRequestsAhead);
  reader.Rewind();
  for (size_t expected = 1; expected <= kRequestsAhead; expected *= 2) EXPECT_EQ(parse(), expected);
  EXPECT_EQ(parse(), kRequestsAhead);
}

TEST(StreamingCopy, CopiesExactlyTheRangeAtEveryAlignment) {
  const std::string from = SeededBytes(30'000);
  for (size_t offset = 0; offset <= 64; ++offset) {
    for (const size_t size : {0u, 1u, 63u, 64u, 65u, 127u, 128u, 29'001u}) {
      std::string to(from.size(), '-'), expected = to;
      expected.replace(offset, size, from, 3, size);
      processor::StreamingCopy(to.data() + offset, from.data() + 3, size);
      ASSERT_EQ(to, expected) << offset << " " << size;
    }
  }
}

}  // namespace
}  // namespace tessera
