// A hash as the commands on it find it: fields past their expiry are hidden. A primary deletes some of them on the way,
// those that the command names first; nobody has to wait while a crowd of fields is deleted.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/edit.h"
#include "server/store/hash_object.h"

namespace tessera {

// For commands that will change it; their fields follow the key. The entry may be of another type, or missing.
store::EntryRef FindHashForWrite(CommandContext& ctx, std::string_view key);

class HashView {
 public:
  // Replies WRONGTYPE when the key holds something else: then not ok().
  HashView(CommandContext& ctx, std::string_view key, Argv fields = {});
  bool ok() const { return ok_; }

  // Of what is shown; 0 when there is no such hash.
  uint64_t size() const { return hash_ == nullptr ? 0 : hash_->size() - hidden_; }
  store::ElementTree::Cursor Find(std::string_view field) const;
  // kNoExpiry also for a field that is not shown.
  int64_t ExpiryOf(std::string_view field) const;

  // All elements that are shown, in their order: visit(element).
  template <typename Visit>
  void ForEach(Visit visit) const {
    if (size() == 0) return;
    for (auto at = hash_->elements().Begin(); at.valid(); at.Next())
      if (Shows(at.element())) visit(at.element());
  }

  // Only when size() > 0: the hash as it is, of which some elements may not be shown.
  const store::Hash& hash() const { return *hash_; }
  bool Shows(const uint8_t* element) const { return hidden_ == 0 || !IsDue(element); }
  bool shows_all() const { return hidden_ == 0; }

 private:
  bool IsDue(const uint8_t* element) const;

  bool ok_ = false;
  const store::Hash* hash_ = nullptr;
  uint64_t hidden_ = 0;
  const int64_t now_ms_;
};

}  // namespace tessera
