// Gives the queries that did not finish at once a slice each in turn, between the commands of other clients.
#pragma once

#include <deque>
#include <functional>
#include <utility>

namespace tessera {
struct Services;
}

namespace tessera::search {

class QueryScheduler {
 public:
  explicit QueryScheduler(Services& services);

  // `slice` is called until it returns false.
  void Add(std::function<bool()> slice) { slices_.push_back(std::move(slice)); }

 private:
  std::deque<std::function<bool()>> slices_;
};

}  // namespace tessera::search
