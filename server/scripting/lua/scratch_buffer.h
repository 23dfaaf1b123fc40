// Builds a string in memory that counts against the script's limit. Appending raises a Lua error if it does not fit.
//
// All buffers share the interpreter's one block, so no Lua code may run while a buffer is in use.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <span>
#include <string_view>

#include "server/scripting/lua/interpreter.h"

namespace tessera::scripting {

class ScratchBuffer {
 public:
  explicit ScratchBuffer(lua_State* lua) : lua_(lua), interpreter_(Interpreter::Of(lua)) {}

  // Appends `count` bytes, which the caller fills in.
  char* Extend(size_t count) {
    if (count > interpreter_.scratch().size() - size_) [[unlikely]]
      Grow(count);
    size_ += count;
    return interpreter_.scratch().data() + (size_ - count);
  }
  void Append(char c) { *Extend(1) = c; }
  void Append(std::string_view text) {
    if (!text.empty()) std::memcpy(Extend(text.size()), text.data(), text.size());
  }

  // Pushes the contents as a string and empties the buffer.
  void Push() {
    lua_pushlstring(lua_, size_ == 0 ? "" : interpreter_.scratch().data(), size_);
    size_ = 0;
    interpreter_.ReleaseLargeScratch();
  }

 private:
  void Grow(size_t count) {
    constexpr size_t kFirstSize = 1024;
    if (count > MemoryBudget::kBlockMax - size_) interpreter_.FailForMemory(lua_);
    const size_t capacity = interpreter_.scratch().size(), needed = size_ + count;
    interpreter_.Look(lua_);
    interpreter_.Reserve(lua_, needed - capacity);
    const size_t most = std::min(capacity + interpreter_.budget().free(), MemoryBudget::kBlockMax);
    interpreter_.ResizeScratch(lua_, std::max(needed, std::min(needed + needed / 4 + kFirstSize, most)));
  }

  lua_State* const lua_;
  Interpreter& interpreter_;
  size_t size_ = 0;
};

}  // namespace tessera::scripting
