// Keyspace::ResizeStep searches the tables only after a resize has begun.
#include <gtest/gtest.h>

#include <string>

#include "server/store/keyspace.h"

namespace tessera::store {
namespace {

TEST(BackgroundResize, FindsEachResizeAlsoAfterASwap) {
  Keyspace keyspace({.databases = 3, .hash_seed = 5});
  int keys = 0;
  for (int db = 2; db > 0; --db) {
    while (!keyspace.ResizeStep(0)) {
      ASSERT_LT(++keys, 100'000);
      ASSERT_TRUE(keyspace.db(db).SetInteger(std::to_string(keys), keys, Expiry::AtMs(9000)));
    }
    keyspace.Swap(db, db - 1);
    ASSERT_TRUE(keyspace.ResizeStep(0));
    EXPECT_FALSE(keyspace.ResizeStep(100'000));
  }
}

}  // namespace
}  // namespace tessera::store
