// A stack of its own, on which a function can pause and let its thread do other work. It uses the C library's contexts,
// because the sanitizers cannot follow Debian's build of Boost.Context.
#pragma once

#include <ucontext.h>

#include <cstddef>
#include <functional>

namespace tessera {

class Fiber {
 public:
  Fiber();
  // It does not unwind a paused function.
  ~Fiber();
  Fiber(const Fiber&) = delete;

  bool has_stack() const { return stack_ != nullptr; }
  // The function begins at the next Resume. The previous one must have returned.
  void Assign(std::function<void()> function);
  // Returns when the function has paused or returned.
  void Resume();
  bool has_returned() const { return function_ == nullptr; }
  // For the function itself.
  void Pause();

 private:
  // One side of a switch, and what the sanitizers must know of it.
  struct Side {
    ucontext_t context = {};
    const void* stack = nullptr;
    size_t stack_bytes = 0;
    void* tsan_fiber = nullptr;
  };

  [[noreturn]] static void Main(unsigned high, unsigned low);
  static void Switch(Side& from, Side& to);

  void* stack_ = nullptr;
  Side inside_, outside_;
  std::function<void()> function_;
};

}  // namespace tessera
