#include "server/process/crash_report.h"

#include <cxxabi.h>
#include <elf.h>
#include <fmt/format.h>
#include <link.h>
#include <ucontext.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cassert>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string_view>
#include <typeinfo>
#include <utility>

#include "server/base/processor/signal_context.h"
#include "server/base/thread.h"
#include "server/base/version.h"
#include "server/process/pid_file.h"
#include "server/records/last_command.h"
#include "server/records/log.h"
#include "server/records/stack_trace.h"
#include "server/rows/command_table.h"

namespace tessera::crash_report {
namespace {

struct FailedAssertion {
  const char* expression;
  const char* file;
  unsigned line;
};

// A signal handler finds only what is global.
std::atomic<const FailedAssertion*> failed_assertion{nullptr};
std::atomic<const CommandTable*> commands{nullptr};
bool wanted = false;
std::array<std::string, 2> infos;  // the one to report, and the one that is written next
std::atomic<const std::string*> info{&infos[0]};
std::array<char, 64> build_id{};
uintptr_t program_start = 0, program_end = 0;
alignas(16) char stack[kCrashStackBytes];  // the usual one may be what has run out

template <typename... Args>
void Write(fmt::format_string<Args...> format, Args&&... args) {
  std::array<char, 1536> line;
  const auto end = fmt::format_to_n(line.data(), line.size(), format, std::forward<Args>(args)...);
  log::WriteInSignalHandler({line.data(), std::min(end.size, line.size())});
}

void WriteCause(int signal, const siginfo_t& cause, uintptr_t instruction) {
  const char* name = sigabbrev_np(signal);
  Write("Tessera {} (compatible with Redis {}) crashed by signal: {}, si_code: {}", kTesseraVersion, kRedisVersion,
        signal, cause.si_code);
  Write("Signal: SIG{}, process {}, build id {}", name == nullptr ? "?" : name, getpid(), build_id.data());
  if (cause.si_code <= 0) {
    if (cause.si_pid != getpid()) Write("Killed by PID: {}, UID: {}", cause.si_pid, cause.si_uid);
  } else if (signal == SIGSEGV || signal == SIGBUS) {
    Write("Accessing address: {}", cause.si_addr);
  }
  Write("Crashed running the instruction at: {:#x}", instruction);
  if (const FailedAssertion* failed = failed_assertion) {
    Write("=== ASSERTION FAILED ===");
    Write("==> {}:{} '{}' is not true", failed->file, failed->line, failed->expression);
  }
  if (signal == SIGABRT)
    if (const std::type_info* type = abi::__cxa_current_exception_type())
      Write("Uncaught exception: {}", ReadableName::OfType(*type).view());
  const CommandTable* table = commands;
  if (const CommandRow* command = last_command; command != nullptr && table != nullptr) {
    const CommandRow* parent = table->ParentOf(*command);
    Write("Last command: {}{}{}", parent == nullptr ? "" : parent->name, parent == nullptr ? "" : "|", command->name);
  }
}

void WriteStack(uintptr_t instruction) {
  Write("");
  Write("------ STACK TRACE ------");
  const StackTrace trace(instruction);
  for (size_t i = 0; i < trace.size(); ++i) {
    const uintptr_t address = trace.address(i);
    if (address >= program_start && address < program_end)
      Write("#{} {:#x} (addr2line -Cfie tessera-server {:#x})", i, address, address - program_start);
    else
      Write("#{} {:#x}", i, address);
    trace.Name(
        i,
        [](void*, std::string_view function, std::string_view file, int line) {
          if (file.empty()) return Write("    {}", function);
          Write("    {} at {}:{}", function, file, line);
        },
        nullptr);
  }
  if (!trace.complete()) Write("... further frames omitted");
}

void WriteInfo() {
  Write("");
  Write("------ INFO OUTPUT ------");
  std::string_view text = *info.load();
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    std::string_view line = text.substr(0, end);
    if (line.ends_with('\r')) line.remove_suffix(1);
    log::WriteInSignalHandler(line);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
}

void OnCrash(int signal, siginfo_t* cause, void* context) {
  // Whatever fails from here on ends the process at once.
  for (int each : kCrashSignals) std::signal(each, SIG_DFL);
  const uintptr_t instruction = processor::InstructionOf(*static_cast<const ucontext_t*>(context));
  Write("");
  Write("=== REDIS BUG REPORT START: Cut & paste starting from here ===");
  WriteCause(signal, *cause, instruction);
  WriteStack(instruction);
  WriteInfo();
  Write("");
  Write("=== REDIS BUG REPORT END. ===");
  Write(
      "Please send the lines from START to END to the provider of this Tessera build, and describe what the server was "
      "doing. They contain no keys and no values.");
  pid_file::Remove();
  // Blocked until this returns, so that the core shows the place itself.
  raise(signal);
  // The kernel does not deliver a signal without a handler to the first process of a container.
  if (cause->si_code <= 0 && getpid() == 1) _exit(128 + signal);
}

// Finds the program's place in memory and its build id.
int LookAtProgram(dl_phdr_info* program, size_t, void*) {
  program_start = program->dlpi_addr;
  for (const ElfW(Phdr) & part : std::span(program->dlpi_phdr, program->dlpi_phnum)) {
    const char* at = reinterpret_cast<const char*>(program->dlpi_addr + part.p_vaddr);
    const char* end = at + part.p_memsz;
    if (part.p_type == PT_LOAD) program_end = std::max(program_end, reinterpret_cast<uintptr_t>(end));
    while (part.p_type == PT_NOTE && at + sizeof(ElfW(Nhdr)) <= end) {
      const auto& note = *reinterpret_cast<const ElfW(Nhdr)*>(at);
      const char* name = at + sizeof note;
      const char* value = name + (note.n_namesz + 3) / 4 * 4;
      if (note.n_type == NT_GNU_BUILD_ID && std::string_view(name, 3) == "GNU") {
        char* out = build_id.data();
        for (size_t i = 0; i < std::min<size_t>(note.n_descsz, build_id.size() / 2 - 1); ++i)
          out = fmt::format_to(out, "{:02x}", static_cast<unsigned char>(value[i]));
      }
      at = value + (note.n_descsz + 3) / 4 * 4;
    }
  }
  return 1;  // the first is the program, libraries follow
}

}  // namespace

bool enabled() { return wanted; }

void Enable(bool enabled) {
  wanted = enabled;
  if (program_end == 0) {
    dl_iterate_phdr(LookAtProgram, nullptr);
    const stack_t own{.ss_sp = stack, .ss_flags = 0, .ss_size = sizeof stack};
    sigaltstack(&own, nullptr);
  }
  struct sigaction report{};
  report.sa_sigaction = OnCrash;
  report.sa_flags = SA_SIGINFO | SA_ONSTACK;
  sigemptyset(&report.sa_mask);
  for (int signal : kCrashSignals) {
    struct sigaction now{};
    sigaction(signal, nullptr, &now);
    const bool ours = (now.sa_flags & SA_SIGINFO) != 0 && now.sa_sigaction == OnCrash;
    if (ours && !enabled) std::signal(signal, SIG_DFL);
    // A sanitizer has its own report.
    if (!ours && enabled && now.sa_handler == SIG_DFL) sigaction(signal, &report, nullptr);
  }
}

void SetInfo(std::string text) {
  std::string& next = info == &infos[0] ? infos[1] : infos[0];
  next = std::move(text);
  info = &next;
}

void SetCommands(const CommandTable* table) { commands = table; }

}  // namespace tessera::crash_report

// Replaces the C library's function, which writes only to standard error. A daemon has none.
extern "C" void __assert_fail(const char* expression, const char* file, unsigned line,  // NOLINT
                              const char* function) noexcept {
  const tessera::crash_report::FailedAssertion failed{expression, file, line};
  tessera::crash_report::failed_assertion = &failed;
  std::fprintf(stderr, "%s:%u: %s: Assertion `%s' failed.\n", file, line, function, expression);
  std::abort();
}
