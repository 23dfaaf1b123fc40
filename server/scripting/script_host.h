// The server's interface for a running script.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>

#include "protocol/reply_writer.h"
#include "server/scripting/rand48.h"

namespace tessera::scripting {

class ScriptHost {
 public:
  virtual ~ScriptHost() = default;
  // redis.call: runs a command, which replies or is refused.
  virtual void Call(std::span<const std::string_view> argv, protocol::ReplyWriter& reply) = 0;
  // redis.acl_check_cmd: whether the script's client may run it; nothing if there is no such command.
  virtual std::optional<bool> MayRun(std::span<const std::string_view> argv) = 0;
  // redis.log; the levels are those of LOG_DEBUG (0) to LOG_WARNING (3).
  virtual void Log(int level, std::string_view text) = 0;
  // redis.REDIS_VERSION
  virtual std::string_view RedisVersion() const = 0;
  // redis.set_repl: who gets what the script changes from here on.
  virtual void SetAudience(bool file, bool replicas) = 0;
  // Called every few microseconds while a script runs. A text ends the script, which cannot catch it.
  virtual std::string_view Interrupt() = 0;
  // The memory limit of an interpreter that holds `own_bytes` now.
  virtual size_t MemoryLimit(size_t own_bytes) = 0;
  // The interpreters count here what they take from the server's allocator.
  virtual size_t& heap_bytes() = 0;
  // The generator of math.random. All scripts and functions share it, as in Redis.
  virtual Rand48& random() = 0;
};

}  // namespace tessera::scripting
