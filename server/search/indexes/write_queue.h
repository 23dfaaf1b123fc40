// The keys that have changed and that an index has not read again yet, oldest first.
#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace tessera::search {

class WriteQueue {
 public:
  struct Write {
    std::string key;
    bool value_changed;  // otherwise only its existence and its expiry need a look
  };

  // Both count from the creation of the queue.
  uint64_t pushed() const { return pushed_; }
  uint64_t finished() const { return finished_; }
  size_t size() const { return pushed_ - finished_; }

  void Push(std::string_view key, bool value_changed) {
    if (!waiting_.empty() && waiting_.back().key == key) {
      waiting_.back().value_changed |= value_changed;
      return;
    }
    const bool is_long = size() >= kLongSize;
    if (is_long && !distinct_.emplace(key).second) return;
    waiting_.push_back({std::string(key), value_changed || is_long});
    ++pushed_;
  }
  // The write counts as part of the queue until Finish is called.
  Write Take() {
    Write write = std::move(waiting_.front());
    waiting_.pop_front();
    distinct_.erase(write.key);
    return write;
  }
  void Finish() { finished_ = pushed_ - waiting_.size(); }

 private:
  // A replica cannot slow its primary down. Beyond this size the queue has each key once, which limits its memory.
  static constexpr size_t kLongSize = 1 << 16;

  std::deque<Write> waiting_;
  std::set<std::string> distinct_;
  uint64_t pushed_ = 0, finished_ = 0;
};

}  // namespace tessera::search
