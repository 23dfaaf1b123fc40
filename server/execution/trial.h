// A command with keys of several slots may run on copies of its keys (proxy/cross_slot/). Such a trial must
// leave no trace on this node. It collects what the command does, so that the owners of the keys can repeat it.
// A long command runs on copies too (offload/cloned_run.h).
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "server/clients/session.h"

namespace tessera {

struct KeyWait;

class Trial {
 public:
  using Argv = std::span<const std::string_view>;
  virtual ~Trial() = default;

  virtual void OnPropagate(int db, Argv command) = 0;
  virtual void OnEvent(int db, char event_class, std::string_view event, std::string_view key, Argv fields) = 0;
  virtual void OnSignal(std::string_view /*key*/) {}
  virtual void OnBlock(const KeyWait& /*wait*/) {}
  // The command reads a key that it does not name.
  virtual void OnOtherKey(int db, std::string_view key) = 0;

  virtual bool is_on_worker() const { return false; }
  virtual bool IsAbandoned() const { return false; }
  virtual bool ReplyIsLost() const { return false; }

  class Script;
  // Null if the trial runs no scripts.
  virtual Script* script() { return nullptr; }
};

// A script on trial may be suspended within Call, until another node has replied (RunningScript::WhileSuspended).
class Trial::Script {
 public:
  virtual ~Script() = default;

  virtual int64_t time_us() const = 0;  // for TIME
  virtual void Call(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) = 0;
  // As on one server, only the first write decides whether maxmemory refuses the script.
  virtual void OnWrite(bool needs_memory) = 0;
  // Whether maxmemory refuses the next write, if that needs memory.
  virtual bool IsFull() const = 0;
  // Whether the rest of this run is void.
  virtual bool MustStop() const = 0;
  virtual void OnKilled() = 0;
};

// The error for a forwarded script that cannot be repeated across shards, because its entry node is too old.
inline std::string UndeclaredKeyError(std::string_view key) {
  constexpr size_t kKeyBytesShown = 128;
  return "ERR Script attempted to access the undeclared key '" + std::string(key.substr(0, kKeyBytesShown)) +
         "' of another slot. Pass it in KEYS, or give it the hash tag of a key in KEYS";
}

}  // namespace tessera
