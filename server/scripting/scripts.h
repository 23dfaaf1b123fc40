// Scripts by their digest, and the interpreter they run in. Compiled scripts are kept: those that came by SCRIPT LOAD
// until SCRIPT FLUSH, of those that came by EVAL the latest. Loop thread.
#pragma once

#include <cstddef>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>

#include "server/execution/services.h"
#include "server/scripting/flags.h"
#include "server/scripting/function.h"
#include "server/scripting/function_libraries.h"
#include "server/scripting/running_script.h"

namespace tessera {

class Scripts {
 public:
  explicit Scripts(Services& services);
  ~Scripts();

  enum class Access : uint8_t { kAny, kReadOnly };
  void Eval(CommandContext& ctx, Access access);     // EVAL code ...
  void EvalSha(CommandContext& ctx, Access access);  // EVALSHA digest ...

  // SCRIPT LOAD: the digest, or empty and why not.
  std::string Load(std::string_view code, std::string* error);
  // Caches a script as EVAL does, without running it. A script that does not compile is left out.
  void Remember(std::string_view code);
  // The error that Load would report. Changes nothing.
  std::string Check(std::string_view code);
  static std::string DigestOf(std::string_view code);
  bool Has(std::string_view digest) const;
  // Whether it has come by Load, and so stays until Flush.
  bool IsLoaded(std::string_view digest) const;
  const std::string* CodeOf(std::string_view digest) const;  // null: not in the cache
  void Flush();

  // CommandFlags that a script asks for by its shebang line.
  uint64_t FlagsOfCode(std::string_view code) const;
  uint64_t FlagsOfDigest(std::string_view digest) const;

  FunctionLibraries& functions() { return functions_; }
  RunningScript& running() { return running_; }

  struct Figures {
    size_t scripts = 0, script_bytes = 0, memory = 0;
  };
  Figures figures() const;
  // The memory of both interpreters, for scripts and for functions.
  size_t interpreter_bytes() const;

 private:
  struct Script {
    std::string code;
    scripting::Function function;
    uint32_t flags;
    bool by_eval;
    std::list<std::string>::iterator place;  // in recent_, if by_eval
  };
  // Digests are hexadecimal, in capitals or not; the first digits are as good as any hash.
  struct DigestHash {
    using is_transparent = void;
    size_t operator()(std::string_view digest) const;
  };
  struct DigestEqual {
    using is_transparent = void;
    bool operator()(std::string_view a, std::string_view b) const;
  };
  using Cache = std::unordered_map<std::string, Script, DigestHash, DigestEqual>;
  using Entry = Cache::value_type;
  Entry* Find(std::string_view digest);
  const Entry* Find(std::string_view digest) const;
  // Sets the function and the flags of `script`. Returns the error, or an empty string.
  std::string Compile(std::string_view code, Script& script);
  // Null: `error` says why.
  Entry* Add(std::string_view code, const std::string& digest, bool by_eval, std::string* error);
  bool IsCacheFull() const;
  void Forget(Cache::iterator script);
  void EvalNow(CommandContext& ctx, Access access, const scripting::Debugging* debugging);
  void Run(CommandContext& ctx, Entry& entry, Access access, const scripting::Debugging* debugging = nullptr);

  const config::Config& config_;
  Stats& stats_;
  RunningScript running_;
  std::shared_ptr<scripting::Interpreter> interpreter_;
  Cache scripts_;
  std::list<std::string> recent_;  // those of EVAL, the latest first
  size_t code_bytes_ = 0;
  FunctionLibraries functions_;
};

}  // namespace tessera
