#include "server/rows/categories.h"

#include "server/rows/command_table.h"

namespace tessera {
namespace {

constexpr BitName<uint32_t> kAclCategoryNames[] = {
    {kAclKeyspace, "keyspace"},
    {kAclRead, "read"},
    {kAclWrite, "write"},
    {kAclSet, "set"},
    {kAclSortedSet, "sortedset"},
    {kAclList, "list"},
    {kAclHash, "hash"},
    {kAclString, "string"},
    {kAclBitmap, "bitmap"},
    {kAclHyperLogLog, "hyperloglog"},
    {kAclGeo, "geo"},
    {kAclStream, "stream"},
    {kAclPubsub, "pubsub"},
    {kAclAdmin, "admin"},
    {kAclFast, "fast"},
    {kAclSlow, "slow"},
    {kAclBlocking, "blocking"},
    {kAclDangerous, "dangerous"},
    {kAclConnection, "connection"},
    {kAclTransaction, "transaction"},
    {kAclScripting, "scripting"},
    {kAclArray, "array"},
};

}  // namespace

std::span<const BitName<uint32_t>> AclCategoryNames() { return kAclCategoryNames; }

uint32_t AclCategories(const CommandRow& row) {
  uint32_t acl = row.acl;
  if (row.has(kWrite)) acl |= kAclWrite;
  // Reading a value is what the category means; commands of scripts and the like are read-only in another sense.
  if (row.has(kReadOnly) && !(acl & kAclScripting)) acl |= kAclRead;
  if (row.has(kAdmin)) acl |= kAclAdmin | kAclDangerous;
  if (row.has(kPubsub)) acl |= kAclPubsub;
  if (row.has(kFast)) acl |= kAclFast;
  if (row.has(kBlocking)) acl |= kAclBlocking;
  if (!(acl & kAclFast)) acl |= kAclSlow;
  return acl;
}

uint32_t AclCategoryByName(std::span<const BitName<uint32_t>> categories, std::string_view name) {
  for (const auto& category : categories)
    if (CommandTable::SameName(category.name, name)) return category.bit;
  return 0;
}

}  // namespace tessera
