// The target as one source sees it: with the source's slots and database numbers, and without the keys of other
// sources. So a flush or a new snapshot deletes only the source's own keys. Writing a key of another source fails the
// copy.
#pragma once

#include "server/tools/copy/key_owners.h"
#include "server/tools/copy/target.h"
#include "server/tools/feed/command_keys.h"

namespace tessera::tools {

class TargetView {
 public:
  // Without `owners`, it shows the target as it is.
  TargetView(CopyTarget& target, cluster::HashPrefixes source_prefixes, KeyOwners* owners, uint32_t source)
      : target_(target), source_prefixes_(std::move(source_prefixes)), owners_(owners), source_(source) {}

  bool is_whole_target() const { return owners_ == nullptr; }
  const cluster::HashPrefixes& source_prefixes() const { return source_prefixes_; }
  bool rehashes() const { return source_prefixes_ != target_.prefixes(); }
  // Those of the source that have a place on the target.
  std::vector<int> Databases() const;
  // Whether the command would see beyond the view if the target ran it.
  bool MustRewrite(const CommandKeys& command) const;

  // The changes of a batch, with the slots of the target.
  std::string Rehash(std::string_view changes);

  // As those of CopyTarget. `slots` are those of the source, but each change has its slot on the target.
  void Send(const SlotSet& slots, const std::string& position, std::string_view changes, bool of_valkey);
  Reply Read(int db, std::initializer_list<std::string_view> command);
  void ScanKeys(const SlotSet& slots, int db, const std::function<void(const std::vector<Reply>& keys)>& on_keys);

  // Deletes the keys of the shared databases that no source has written in this run.
  void DeleteKeysWithoutOwner(const std::function<void()>& keep_alive);

 private:
  int TargetDatabaseOf(int db) const;
  bool IsVisible(int db, std::string_view key) const;
  bool Admit(const Change& change, Batch& out);
  void TakeOwnership(const KeyUse& key, Batch& out);
  Error ExplainConflict(const KeyUse& key, KeyOwner owner) const;

  CopyTarget& target_;
  const cluster::HashPrefixes source_prefixes_;
  KeyOwners* const owners_;
  const uint32_t source_;
  CommandKeys command_;
};

}  // namespace tessera::tools
