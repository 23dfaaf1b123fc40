// The sink that applies batches to a target.
//
// The target stays readable while slots are replaced. Their keys are overwritten one by one, and the others are deleted
// at the end. If the memory runs short before that, all keys that have not been overwritten yet are deleted at once.
#pragma once

#include <list>
#include <set>

#include "server/base/random.h"
#include "server/tools/copy/rewriter.h"
#include "server/tools/copy/target_view.h"
#include "server/tools/deployment/inventory.h"
#include "server/tools/feed/temporary_file.h"

namespace tessera::tools {

class Applier final : public Sink {
 public:
  Applier(CopyTarget& target, const cluster::HashPrefixes& source_prefixes, Rewriter& rewriter, const KeyFilter& filter,
          Progress& progress, bool target_is_empty, KeyOwners* owners = nullptr, uint32_t source = 0)
      : target_(target),
        view_(target, source_prefixes, owners, source),
        rewriter_(rewriter),
        filter_(filter),
        progress_(progress),
        empty_(target_is_empty ? ~SlotSet() : SlotSet()) {}

  void Write(const Batch& batch) override;
  const Error& error() const override { return target_.error(); }

  // Deletes the keys that the unfinished replacements have not written yet.
  void DeleteOldKeys() { EndReplace(~SlotSet()); }
  void DeleteKeysWithoutOwner() { view_.DeleteKeysWithoutOwner(keep_alive); }

  // Both do nothing if the target may have other data, as with a filter or several sources.
  void DropLibrariesExcept(const std::set<std::string>& names);
  void DropIndexesExcept(const std::set<std::string>& names);

  // Of the last tick that the target has reached, or 0.
  int64_t complete_ms() const { return complete_ms_; }

 private:
  struct Replacement {
    SlotSet slots;
    std::vector<uint64_t> hashes;  // of the keys that stay; most are in the file
    TemporaryFile file;
  };

  bool HasWholeTarget() const { return filter_.empty() && view_.is_whole_target(); }
  void MakeRoomFor(const Batch& batch);
  void Apply(const Batch& batch, std::string_view changes);
  void Define(const Batch& batch);
  void DropExcept(const NameList& present, const std::set<std::string>& names, Words drop);
  void BeginReplace(const SlotSet& slots);
  void NoteKey(const KeyUse& key);
  void EndReplace(const SlotSet& slots);
  void DeleteKeys(const SlotSet& slots, int only_db, std::span<const uint64_t> kept);
  uint64_t HashOf(int db, std::string_view key) const;

  CopyTarget& target_;
  TargetView view_;
  Rewriter& rewriter_;
  const KeyFilter& filter_;
  Progress& progress_;
  SlotSet empty_;  // replacing these needs no deletions
  std::list<Replacement> replacements_;
  int64_t free_bytes_ = 0;  // on the target; a low estimate
  const uint64_t seed_ = RandomSeed();
  int64_t complete_ms_ = 0, version_ms_ = 0;
  Deadline next_check_{0};
};

}  // namespace tessera::tools
