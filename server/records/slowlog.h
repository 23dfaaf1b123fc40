// The commands that took longer than slowlog-log-slower-than, newest first, at most slowlog-max-len; and in logs of
// their own those with large requests or replies (commandlog-*-larger-than). Loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/rows/secret_arguments.h"

namespace tessera {

class SlowLog {
 public:
  enum class Kind : uint8_t { kSlow, kLargeRequest, kLargeReply };
  struct Entry {
    int64_t id;
    int64_t unix_s;
    int64_t added_unix_us;          // for merging the logs of several nodes
    int64_t amount;                 // microseconds, or bytes
    std::vector<std::string> argv;  // shortened to the EntryLimits
    std::string peer, client_name;
  };
  struct EntryLimits {
    size_t arguments = 32, argument_bytes = 128;
  };
  void set_entry_limits(EntryLimits limits) { limits_ = limits; }
  void Add(Kind kind, std::span<const std::string_view> argv, int64_t unix_s, int64_t amount, std::string_view peer,
           std::string_view client_name, SecretArguments secrets, int64_t max_len);
  void Clear(Kind kind) { Of(kind).entries.clear(); }
  void Trim(Kind kind, int64_t max_len) {
    while (static_cast<int64_t>(Of(kind).entries.size()) > max_len) Of(kind).entries.pop_back();
  }
  const std::deque<Entry>& entries(Kind kind = Kind::kSlow) const { return logs_[static_cast<size_t>(kind)].entries; }

 private:
  struct Log {
    int64_t next_id = 0;
    std::deque<Entry> entries;
  };
  Log& Of(Kind kind) { return logs_[static_cast<size_t>(kind)]; }
  Log logs_[3];
  EntryLimits limits_;
};

}  // namespace tessera
