// The refused requests, newest first, at most acllog-max-len: what ACL LOG
// shows. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

namespace tessera::acl {

class Log {
 public:
  struct Entry {
    std::string_view reason;   // "auth", "command", "key" ...
    std::string_view context;  // where the command ran: "toplevel", "multi", "lua"
    std::string object;        // the command, key or channel; of a failed login the
                               // command as it was typed
    std::string user;
    std::string client;  // in the format of CLIENT LIST
    int64_t created_ms, updated_ms;
    int64_t id = 0;
    int64_t count = 1;
  };
  // A repetition of an entry of the last minute is counted there: a client that
  // tries again and again does not push out the others.
  void Add(Entry entry, size_t max_len);
  void Clear() { entries_.clear(); }
  const std::deque<Entry>& entries() const { return entries_; }

 private:
  int64_t next_id_ = 0;
  std::deque<Entry> entries_;
};

}  // namespace tessera::acl
