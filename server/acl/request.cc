#include "server/acl/request.h"

#include <algorithm>

#include "protocol/number.h"
#include "server/rows/categories.h"
#include "server/rows/command_table.h"
#include "server/rows/request_keys.h"

namespace tessera::acl {

uint8_t AccessOf(const KeyPosition& key) {
  const bool reads = (key.flags & kKeyAccess) != 0;
  const bool writes = (key.flags & (kKeyInsert | kKeyDelete | kKeyUpdate)) != 0;
  return static_cast<uint8_t>((reads ? kReads : 0) | (writes ? kWrites : 0));
}

const std::vector<KeyPosition>& Request::keys() {
  if (keys_are_known_) return keys_;
  keys_are_known_ = true;
  keys_.clear();
  if (!row_->keys.empty() || row_->find_keys != nullptr) (void)FindKeys(*row_, argv_, keys_);
  std::erase_if(keys_, [](const KeyPosition& key) { return (key.flags & kKeyNotKey) != 0; });
  return keys_;
}

std::span<const std::string_view> Request::channels() const {
  if (row_->channels == NamedChannels::kNone) return {};
  return argv_.subspan(1, row_->channels == NamedChannels::kFirst ? 1 : argv_.size() - 1);
}

std::vector<Request::Database> Request::databases() const {
  constexpr uint32_t kAboutKeys = kAclKeyspace | kAclRead | kAclWrite;
  std::vector<Database> found;
  for (const size_t argument : DatabaseArguments(*row_, argv_))
    if (const auto number = protocol::ParseInt64(argv_[argument])) found.push_back({*number, argument});
  if (row_->selects_database() || row_->swaps_databases()) return found;
  const auto is_key = [](const KeySpec& spec) { return (spec.flags & kKeyNotKey) == 0; };
  const bool may_have_keys = argv_.size() > 1 && std::ranges::any_of(row_->keys, is_key);  // not a plain EXEC
  if (may_have_keys || (AclCategories(*row_) & kAboutKeys) != 0) found.push_back({db_, 0});
  return found;
}

}  // namespace tessera::acl
