// What counts as a use of a key, by the policy.
#include <gtest/gtest.h>

#include <memory>

#include "server/store/keyspace.h"
#include "server/store/list_object.h"

namespace tessera::store {
namespace {

TEST(AccessPolicy, ByLastChangeReadingIsNoUse) {
  Keyspace keyspace({.databases = 1});
  keyspace.SetAccessPolicy(AccessPolicy::kLrm, 10, 1);
  Database& db = keyspace.db(0);
  int64_t now_ms = 1'700'000'000'000;
  keyspace.SetNow(now_ms);
  for (const char* key : {"read", "set", "grown", "expiring", "old"})
    ASSERT_TRUE(db.SetString(key, std::string(2000, 'x'), Expiry::None()));
  ASSERT_TRUE(db.SetObject("list", std::make_unique<List>(0), Expiry::None()));

  keyspace.SetNow(now_ms += 100'000);
  (void)db.Lookup("read");
  ASSERT_TRUE(db.SetString("set", "y", Expiry::Keep()));
  ASSERT_TRUE(db.ResizeString("grown", 2001));
  ASSERT_TRUE(db.SetExpiry("expiring", now_ms + 1'000'000));
  const Database::Editing editing = db.BeginEdit("list");
  static_cast<List*>(editing.object)->Push(List::Side::kTail, "a");
  ASSERT_TRUE(db.EndEdit(editing, Database::Edited::kYes));
  ASSERT_TRUE(db.MoveEntry("old", db, "renamed"));
  const auto idle = [&](const char* key) { return keyspace.IdleSeconds(db.Peek(key)); };
  EXPECT_EQ(idle("read"), 100u);
  EXPECT_EQ(idle("renamed"), 0u);
  EXPECT_EQ(idle("expiring"), 0u);
  EXPECT_EQ(idle("set"), 0u);
  EXPECT_EQ(idle("grown"), 0u);
  EXPECT_EQ(idle("list"), 0u);
}

}  // namespace
}  // namespace tessera::store
