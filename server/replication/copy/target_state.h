// What the target of `tessera-cluster copy` stores beside its keys: a mode, and the positions of its slots. Both are
// sections of the dataset, so files and replicas have them together with the changes that they describe.
#pragma once

#include <string_view>

#include "server/replication/copy/positions.h"
#include "server/store/keyspace.h"

namespace tessera::copy {

inline constexpr store::Feature kRecords = {
    .capability = "tessera-copy", .name = "the positions of a copy", .servers = "Tessera", .needs_redis_module = true};
// A reader of the replication stream announces with it that it is not a replica.
inline constexpr std::string_view kFollowerCapability = "tessera-follower";
// A tool announces with it that it computes slots by the hash prefixes of the cluster.
inline constexpr std::string_view kHashPrefixesCapability = "tessera-hash-prefixes";

// The modes during a copy. After a cut-over, the mode is kCutOver and the name of the source. Otherwise it is empty.
inline constexpr std::string_view kWritable = "writable", kReadOnlyMode = "read-only", kCutOver = "cut-over:";
inline bool IsActive(std::string_view mode) { return mode == kWritable || mode == kReadOnlyMode; }

inline constexpr const char* kReadOnlyError = "READONLY This server is a read-only copy until its cut-over.";

// A view of the keyspace, which owns the state.
class TargetState {
 public:
  explicit TargetState(store::Keyspace& keyspace)
      : mode_(keyspace.section("copy-mode")), positions_(keyspace.section("copy-positions")) {}

  std::string_view mode() const { return TextOf(mode_); }
  bool is_active() const { return IsActive(mode()); }
  Positions positions() const { return Positions::Decode(TextOf(positions_)).value_or(Positions()); }

  // Other slots keep their positions, unless the mode ends the copy.
  void Record(std::string_view mode, const Positions& changed) {
    Positions all = positions();
    all.Assign(changed);
    Clear();
    if (!mode.empty()) mode_.Add(mode);
    if (IsActive(mode)) positions_.Add(all.Encode());
  }
  void Clear() {
    mode_.Clear();
    positions_.Clear();
  }

 private:
  static std::string_view TextOf(const store::Section& section) {
    return section.items().empty() ? std::string_view() : section.items().front();
  }

  store::Section &mode_, &positions_;
};

}  // namespace tessera::copy
