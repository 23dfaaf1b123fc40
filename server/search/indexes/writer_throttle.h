// Stops reading from clients that write faster than an index can follow, until it has caught up. Other clients are
// served as usual. Loop thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "server/search/indexes/live_index.h"

namespace tessera {
class Clients;
}

namespace tessera::search {

class WriterThrottle {
 public:
  explicit WriterThrottle(Clients& clients) : clients_(clients) {}

  void NoteWrite(uint64_t client, const std::shared_ptr<LiveIndex>& live) {
    if (writers_.empty() || writers_.back().first != client || writers_.back().second != live)
      writers_.emplace_back(client, live);
  }
  // Call it in each loop iteration, after the indexes have had their slice.
  void Update();
  size_t size() const { return throttled_.size(); }
  bool idle() const { return writers_.empty() && throttled_.empty(); }

 private:
  Clients& clients_;
  std::vector<std::pair<uint64_t, std::shared_ptr<LiveIndex>>> writers_;  // since the last update
  std::map<uint64_t, std::set<std::shared_ptr<LiveIndex>>> throttled_;
};

}  // namespace tessera::search
