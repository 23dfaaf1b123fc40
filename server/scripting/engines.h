// The two engines of one purpose, and the rule that chooses between them. Loop thread.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "server/config/config.h"
#include "server/scripting/engine.h"

namespace tessera::scripting {

class Engines {
 public:
  Engines(Purpose purpose, ScriptHost& host);

  // Compiles or loads code in one engine. Returns the error, or an empty string.
  using Attempt = std::function<std::string(Engine&)>;
  // Makes the attempt in the chosen engine, and returns that engine's error if no attempt succeeds.
  // - If Lua 5.1 fails, LuaJIT is tried, because earlier versions accepted all that LuaJIT accepts.
  // - If LuaJIT fails on a library, Lua 5.1 is tried. Libraries are data, and may come from a node with the other
  // choice.
  std::string Try(config::LuaEngine choice, const Attempt& attempt);

  size_t memory() const;

 private:
  std::string TryLua51(const Attempt& attempt);
  std::string TryLuaJit(const Attempt& attempt);

  const Purpose purpose_;
  ScriptHost& host_;
  // A suspended script keeps its engine through SCRIPT FLUSH.
  std::shared_ptr<Engine> lua51_;
  std::shared_ptr<Engine> luajit_;  // created on first use
  bool logged_fallback_ = false;
};

}  // namespace tessera::scripting
