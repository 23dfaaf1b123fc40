// The FUNCTION LOAD REPLACE commands that are under way from this entry node. Workers that start together all load the
// same library, and only the first needs to change the shared settings. Owned by Proxy; loop thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/net/event_loop.h"

namespace tessera::proxy {

class LibraryLoads {
 public:
  // It ends with its last reference, so also when its client leaves.
  class Load {
   public:
    explicit Load(EventLoop& loop) : loop_(loop) {}
    ~Load() {
      for (auto& resume : waiting_) loop_.Post(std::move(resume));
    }
    Load(const Load&) = delete;

    void CallAfterwards(std::function<void()> resume) { waiting_.push_back(std::move(resume)); }

   private:
    EventLoop& loop_;
    std::vector<std::function<void()>> waiting_;
  };

  // Null if there is none.
  std::shared_ptr<Load> Find(const std::string& digest) const {
    const auto found = loads_.find(digest);
    return found != loads_.end() ? found->second.lock() : nullptr;
  }
  std::shared_ptr<Load> Begin(EventLoop& loop, const std::string& digest) {
    std::erase_if(loads_, [](const auto& load) { return load.second.expired(); });
    auto load = std::make_shared<Load>(loop);
    loads_[digest] = load;
    return load;
  }

 private:
  std::map<std::string, std::weak_ptr<Load>> loads_;  // by the digest of the code
};

}  // namespace tessera::proxy
