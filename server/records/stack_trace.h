// The calls that led to a signal, with names. For signal handlers: no locks, no memory but what the kernel maps.
// The libraries behind it (GCC's libbacktrace and libiberty) stay in stack_trace.cc.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <typeinfo>

struct backtrace_state;

namespace tessera {

// What the linker calls a function or a type, as it is written in C++.
class ReadableName {
 public:
  explicit ReadableName(const char* function) : ReadableName(function, 0) {}
  static ReadableName OfType(const std::type_info& type);
  std::string_view view() const { return {text_.data(), size_}; }

 private:
  ReadableName(const char* name, int options);
  void Append(std::string_view part);

  std::array<char, 1024> text_;
  size_t size_ = 0;
};

class StackTrace {
 public:
  // Of the calling thread. `instruction` is where the signal met it: the handler's own calls are left out.
  explicit StackTrace(uintptr_t instruction);

  size_t size() const { return size_; }
  bool complete() const { return complete_; }
  uintptr_t address(size_t i) const { return frames_[i]; }

  // Calls `tell(data, function, file, line)` for the i-th frame and for the calls that were inlined there, innermost
  // first. Calls without a name are skipped. Without debug information `file` is empty.
  using Tell = void (*)(void* data, std::string_view function, std::string_view file, int line);
  void Name(size_t i, Tell tell, void* data) const;

 private:
  static constexpr size_t kFramesMax = 100;
  backtrace_state* const names_;  // reads the debug information when first asked for a name
  std::array<uintptr_t, kFramesMax> frames_{};
  size_t size_ = 0;
  bool complete_ = false;
};

}  // namespace tessera
