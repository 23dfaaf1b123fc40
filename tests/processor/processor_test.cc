// These tests need only headers, so that tests/processor/cross-check can build them for arm64 without any library.
#include <gtest/gtest.h>

#include <csignal>
#include <limits>
#include <random>
#include <string>
#include <vector>

#include "persistence/processor/crc_folding.h"
#include "server/base/processor/bit_count.h"
#include "server/base/processor/byte_match.h"
#include "server/base/processor/register_kernels.h"
#include "server/base/processor/signal_context.h"
#include "server/base/processor/ticks.h"
#include "server/net/socket_calls.h"

namespace tessera::processor {
namespace {

TEST(Processor, MatchesEveryCombinationOfBytes) {
  for (uint32_t mask = 0; mask < 1 << 16; ++mask) {
    const auto value = static_cast<uint8_t>(mask * 31);
    alignas(16) uint8_t bytes[16];
    for (int i = 0; i < 16; ++i) bytes[i] = (mask >> i & 1) != 0 ? value : value ^ (1 << i % 8);
    ASSERT_EQ(MatchBytes(bytes, value), mask);
  }
}

TEST(Processor, CountsBitsAtEveryLengthAndAlignment) {
  std::mt19937 random(1);
  std::string bytes(600, '\xff');  // the first half has the largest possible sums
  for (size_t i = bytes.size() / 2; i < bytes.size(); ++i) bytes[i] = static_cast<char>(random());
  for (size_t first = 0; first < 16; ++first) {
    uint64_t expected = 0;
    for (size_t size = 0; first + size < bytes.size(); ++size) {
      ASSERT_EQ(CountBits(&bytes[first], size), expected) << first << " " << size;
      ASSERT_EQ(CountBitsByWord(&bytes[first], size), expected) << first << " " << size;
      for (int bit = 0; bit < 8; ++bit) expected += bytes[first + size] >> bit & 1;
    }
  }
}

TEST(Processor, RegisterKernelsAgreeWithTheScalarOnes) {
  const RegisterKernels kernels = FastestRegisterKernels();
  std::mt19937 random(2);
  for (const size_t count : {4, 32, 36, 40, 64, 68, 1028, 16384}) {
    std::vector<uint8_t> registers(count), packed(count / 4 * 3), expected_packed(packed.size());
    for (uint8_t& value : registers) value = random() % 64;
    for (uint8_t& byte : packed) byte = static_cast<uint8_t>(random());
    std::vector<uint8_t> expected = registers;
    kernels.merge(registers.data(), packed.data(), count);
    ScalarRegisters::Merge(expected.data(), packed.data(), count);
    ASSERT_EQ(registers, expected);
    kernels.pack(registers.data(), packed.data(), count);
    ScalarRegisters::Pack(registers.data(), expected_packed.data(), count);
    ASSERT_EQ(packed, expected_packed);
    std::fill_n(registers.begin(), count / 2, 7);  // the largest possible sums
    std::vector<uint32_t> histogram(64), expected_histogram(64);
    kernels.tally(registers.data(), histogram.data(), count);
    ScalarRegisters::Tally(registers.data(), expected_histogram.data(), count);
    ASSERT_EQ(histogram, expected_histogram);
  }
}

TEST(Processor, FoldingKeepsTheChecksum) {
  if (!persistence::CanFoldCrc()) GTEST_SKIP() << "no carry-less multiplication";
  constexpr uint64_t kPolynomial = 0x95ac9329ac4bc9b5;
  const auto bit_by_bit = [](uint64_t crc, std::string_view bytes) {
    for (const char byte : bytes) {
      crc ^= static_cast<uint8_t>(byte);
      for (int bit = 0; bit < 8; ++bit) crc = crc >> 1 ^ (crc & 1) * kPolynomial;
    }
    return crc;
  };
  std::mt19937_64 random(3);
  for (size_t size = persistence::kCrcFoldingBytesMin; size < 300; ++size) {
    std::string bytes(size, 0);
    for (char& byte : bytes) byte = static_cast<char>(random());
    const uint64_t start = random();
    std::string_view rest = bytes;
    const auto folded = persistence::FoldCrc<kPolynomial>(start, rest);
    ASSERT_EQ(rest.size(), size % folded.size());
    ASSERT_EQ(bit_by_bit(bit_by_bit(0, {folded.data(), folded.size()}), rest), bit_by_bit(start, bytes)) << size;
  }
}

TEST(Processor, TicksAdvance) {
  EXPECT_GE(TicksPerMicrosecond(), 1u);
  EXPECT_LE(TicksPerMicrosecond(), 10'000u);
  const uint64_t before = Ticks();
  usleep(1000);
  EXPECT_GT(Ticks(), before);
}

TEST(Processor, SystemCallsPassArgumentsResultsAndErrors) {
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  const int epoll_set = epoll_create1(0);
  epoll_event event{.events = EPOLLIN, .data = {.u64 = 0x0123456789abcdef}};
  ASSERT_EQ(epoll_ctl(epoll_set, EPOLL_CTL_ADD, ends[1], &event), 0);

  char bytes[8];
  epoll_event ready[2] = {};
  EXPECT_EQ(WaitForEvents(epoll_set, ready, 2, 1), 0);
  EXPECT_EQ(ReceiveBytes(ends[1], bytes, sizeof bytes), -1);
  EXPECT_EQ(errno, EAGAIN);

  EXPECT_EQ(SendBytes(ends[0], "hello", 5), 5);
  EXPECT_EQ(WaitForEvents(epoll_set, ready, 2, -1), 1);
  EXPECT_EQ(uint64_t{ready[0].data.u64}, 0x0123456789abcdefu);
  EXPECT_EQ(ReceiveBytes(ends[1], bytes, 4), 4);
  EXPECT_EQ(std::string(bytes, 4), "hell");

  // If the flags did not reach the kernel, SIGPIPE would end the test.
  close(ends[1]);
  EXPECT_EQ(SendBytes(ends[0], "x", 1), -1);
  EXPECT_EQ(errno, EPIPE);
  close(ends[0]);
  close(epoll_set);
}

TEST(Processor, FindsTheInstructionThatCrashed) {
  constexpr uintptr_t kUnmapped = 0x1230;
  const auto crash = [] {
    struct sigaction action{};
    action.sa_flags = SA_SIGINFO;
    action.sa_sigaction = [](int, siginfo_t*, void* context) {
      _exit(InstructionOf(*static_cast<const ucontext_t*>(context)) == kUnmapped ? 0 : 1);
    };
    sigaction(SIGSEGV, &action, nullptr);
    void (*volatile function)() = reinterpret_cast<void (*)()>(kUnmapped);
    function();
  };
  EXPECT_EXIT(crash(), testing::ExitedWithCode(0), "");
}

TEST(Processor, CharIsSigned) { EXPECT_TRUE(std::numeric_limits<char>::is_signed); }

TEST(Processor, RoundsAProductBeforeAddingToIt) {
  const volatile double tenth = 0.1;
  EXPECT_EQ(tenth * 10 - 1, 0.0);  // a fused instruction gives 5.6e-17
}

}  // namespace
}  // namespace tessera::processor
