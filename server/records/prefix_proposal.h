// Finds the hash prefix that would keep most of the recent scripts across shards in one slot. It is a majority vote, so
// it needs constant memory. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tessera {

class PrefixProposal {
 public:
  // All keys of a script have begun with `shared`. From "bull:mail:w", the rule becomes "bull:*:".
  void Add(std::string_view shared, int64_t now_ms);

  const std::string& rule() const { return rule_; }
  // At least so many scripts would have gained. 0 if none has run lately.
  int64_t Scripts(int64_t now_ms) const { return now_ms - last_ms_ < kRecentMs ? lead_ : 0; }

 private:
  static constexpr int64_t kRecentMs = 60'000;

  std::string rule_;
  int64_t lead_ = 0, last_ms_ = 0;
};

}  // namespace tessera
