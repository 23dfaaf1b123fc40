#include "server/base/byte_budget.h"

#include <gtest/gtest.h>

namespace tessera {
namespace {

constexpr size_t kMebibyte = 1 << 20;

struct TenMegabytes final : ByteBudget::Pool {
  size_t limit() const override { return 10 * kMebibyte; }
};

TEST(ByteBudget, TheFirstRefusalIsFinal) {
  ByteBudget budget(100);
  EXPECT_TRUE(budget.Take(60));
  {
    const ByteBudget::Scope scope(budget);
    EXPECT_TRUE(budget.Take(4, 10));
  }
  EXPECT_EQ(budget.held(), 60u);
  EXPECT_FALSE(budget.Take(SIZE_MAX / 2, 4));
  EXPECT_FALSE(budget.Take(1));
  budget.Fail("later");
  EXPECT_EQ(budget.error(), kOverBudget);
}

TEST(ByteBudget, APoolLimitsEachBudgetAndTheirSum) {
  TenMegabytes pool;
  {
    ByteBudget first(pool), second(pool), third(pool), small(pool), of_a_large_value(pool);
    EXPECT_TRUE(first.Take(10 * kMebibyte));
    EXPECT_FALSE(first.Fits(1));
    EXPECT_TRUE(second.Take(9 * kMebibyte));
    EXPECT_FALSE(third.Take(2 * kMebibyte));
    of_a_large_value.Allow(30 * kMebibyte);
    EXPECT_TRUE(of_a_large_value.Take(30 * kMebibyte));
    EXPECT_TRUE(small.Take(ByteBudget::kGuaranteedBytes));
    EXPECT_EQ(pool.held(), 50 * kMebibyte);
  }
  EXPECT_EQ(pool.held(), 0u);
}

TEST(ByteBudget, ThePoolSeesThePeakOfADetachedBudget) {
  TenMegabytes pool;
  ByteBudget budget(pool);
  budget.Detach();
  EXPECT_EQ(pool.lent(), 0U);
  ASSERT_TRUE(budget.Take(500'000));
  budget.Return(400'000);
  EXPECT_GE(pool.lent(), 500'000U);
  budget.Attach();
  EXPECT_EQ(pool.lent(), 0U);
  EXPECT_EQ(pool.held(), 100'000U);
}

}  // namespace
}  // namespace tessera
