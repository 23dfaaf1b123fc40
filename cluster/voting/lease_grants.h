// The leases that one voter has granted. It grants a shard's lease to one primary at a time, so two primaries of a
// shard never both hold a majority. A grant ends when it expires, or when its holder reports that it has stepped down.
// Values only.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "cluster/base/types.h"

namespace tessera::cluster {

class LeaseGrants {
 public:
  bool IsFreeFor(Millis now, const NodeId& shard, const NodeId& holder) const;
  bool IsHeldBy(Millis now, const NodeId& holder) const;
  // The lease must be free for `holder`. Returns true if the holder is new: then Text() must be saved first.
  bool Grant(Millis now, const NodeId& shard, const NodeId& holder, Epoch epoch, Millis duration_ms);
  // `holder` served no slots in a message with this config epoch. Returns true if Text() has changed.
  bool Release(const NodeId& holder, Epoch epoch);

  // "shard.holder.epoch.duration,...". After a restart each grant runs for its whole duration again.
  std::string Text() const;
  std::map<NodeId, Millis> Durations() const;  // by holder
  bool Parse(Millis now, std::string_view text);

 private:
  struct Entry {
    NodeId holder;
    Epoch epoch = 0;
    Millis duration_ms = 0, until_ms = 0;
  };
  std::map<NodeId, Entry> by_shard_;
};

}  // namespace tessera::cluster
