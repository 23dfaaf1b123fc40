#include "server/records/stack_trace.h"

#include <backtrace.h>
#define HAVE_DECL_BASENAME 1  // else libiberty declares it, other than libc does
#include <libiberty/demangle.h>

#include <algorithm>
#include <array>
#include <cstring>

namespace tessera {
namespace {

// Longer names stay mangled, because demangling uses stack.
constexpr size_t kManglingMax = 2048;

void Ignore(void*, const char*, int) {}

// Each call is reported one step late. The last one is the function that the others were inlined into, and the linker
// has its full name.
struct OnReplicated {
  StackTrace::Tell tell;
  void* data;
  const char* function = nullptr;
  const char* file = nullptr;
  int line = 0;

  void Flush() const {
    if (function != nullptr) tell(data, ReadableName(function).view(), file == nullptr ? "" : file, line);
  }
};

}  // namespace

ReadableName::ReadableName(const char* name, int options) {
  const auto append = [](const char* part, size_t size, void* self) {
    static_cast<ReadableName*>(self)->Append({part, size});
  };
  if (std::strlen(name) <= kManglingMax && cplus_demangle_v3_callback(name, DMGL_ANSI | options, append, this) != 0)
    return;
  size_ = 0;
  Append(name);
}

ReadableName ReadableName::OfType(const std::type_info& type) { return {type.name(), DMGL_TYPES}; }

void ReadableName::Append(std::string_view part) {
  part = part.substr(0, text_.size() - size_);
  std::copy(part.begin(), part.end(), text_.begin() + size_);
  size_ += part.size();
}

StackTrace::StackTrace(uintptr_t instruction) : names_(backtrace_create_state(nullptr, 0, Ignore, nullptr)) {
  struct Walk {
    StackTrace& trace;
    uintptr_t instruction;
  } walk{*this, instruction};
  const int stopped = backtrace_simple(
      names_, 0,
      [](void* data, uintptr_t address) {
        auto& [trace, start] = *static_cast<Walk*>(data);
        if (address == start) trace.size_ = 0;
        if (address == UINTPTR_MAX) return 0;  // beyond the first call
        if (trace.size_ == kFramesMax) return 1;
        trace.frames_[trace.size_++] = address;
        return 0;
      },
      Ignore, &walk);
  complete_ = stopped == 0;
}

void StackTrace::Name(size_t i, Tell tell, void* data) const {
  OnReplicated told{tell, data};
  backtrace_pcinfo(
      names_, frames_[i],
      [](void* data, uintptr_t, const char* file, int line, const char* function) {
        auto& told = *static_cast<OnReplicated*>(data);
        told.Flush();
        told = {told.tell, told.data, function, file, line};
        return 0;
      },
      Ignore, &told);
  backtrace_syminfo(
      names_, frames_[i],
      [](void* data, uintptr_t, const char* function, uintptr_t, uintptr_t) {
        if (function != nullptr) static_cast<OnReplicated*>(data)->function = function;
      },
      Ignore, &told);
  told.Flush();
}

}  // namespace tessera
