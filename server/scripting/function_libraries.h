// The compiled function libraries. Their code is part of the dataset (store::Keyspace), and a file or a primary may
// replace it at any time. They are recompiled on demand. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/scripting/function.h"
#include "server/scripting/function_index.h"
#include "server/scripting/running_script.h"

namespace tessera {

namespace store {
class Keyspace;
}

struct FunctionLibrary {
  std::string name;
  std::list<std::string>::const_iterator code;  // in the keyspace
  scripting::Function chunk;
  std::vector<scripting::RegisteredFunction> functions;
};

class FunctionLibraries {
 public:
  FunctionLibraries(store::Keyspace& keyspace, RunningScript& running);
  ~FunctionLibraries();

  // FUNCTION LOAD: its name, or empty and why not. The dataset has it afterwards.
  std::string Load(std::string_view code, bool replace, std::string* error);
  // FUNCTION RESTORE: all or none of them; empty = done.
  struct Present {
    bool flush = false;    // go before
    bool replace = false;  // give way to one of the same name
    bool trial = false;    // only validate: no library changes
  };
  // kKeep: a library that does not compile here is added without functions, because another server has accepted it.
  enum class Unusable : uint8_t { kRefuse, kKeep };
  std::string Add(const std::vector<std::string>& codes, Present present, Unusable unusable = Unusable::kRefuse);
  // The same for libraries from a primary or a file, which have been checked before. They replace those of the same
  // names, and are compiled on demand.
  void Take(const std::vector<std::string>& codes, bool flush);
  // False when there is none of that name.
  bool Delete(std::string_view name);

  // The code with its first line as "#!lua name=library", without quotes, tabs and capitals. Stored AOFs and the nodes
  // of 0.5.0 have a library in this form, and it must compare equal with theirs.
  static std::string WithPlainName(std::string_view code);

  // The name in "#!lua name=library". Empty if `error` says what is wrong with the line.
  static std::string NameIn(std::string_view code, std::string* error);
  // Null if there is no such library. Compiles nothing.
  const std::string* CodeOf(std::string_view name);

  // Compiles the libraries that have come since the last call, and logs a warning for each one that fails.
  void CompileAll();
  // Whether the dataset has this library although it does not compile or load.
  bool IsUnusable(std::string_view name);

  // FCALL and FCALL_RO.
  void Call(CommandContext& ctx, bool read_only);
  // CommandFlags that it asks for by those it was registered with.
  uint64_t FlagsOf(std::string_view function);

  // By name; those that do not compile have no functions.
  const std::map<std::string, FunctionLibrary, std::less<>>& all();
  size_t function_count();
  size_t code_bytes();
  size_t memory() const;

 private:
  using Libraries = std::map<std::string, FunctionLibrary, std::less<>>;
  const scripting::RegisteredFunction* Find(std::string_view name);
  // Fills in the chunk and the functions. Returns the error, or an empty text.
  std::string Compile(std::string_view code, FunctionLibrary* library, bool is_stored);
  // The error if a function of `added` has the name of a function in another library that will stay.
  std::string FindNameConflict(const Libraries& added, bool flush) const;
  // Adds the library to the dataset, in place of one with the same name.
  void Install(FunctionLibrary library, std::string_view code);
  void Remove(Libraries::iterator place);
  void Release(FunctionLibrary& library);
  // Rebuilds `libraries_` if other code has changed the dataset's libraries. Compiles nothing.
  void Follow();
  std::string NotFoundError() const;

  store::Keyspace& keyspace_;
  RunningScript& running_;
  const std::shared_ptr<scripting::Interpreter> interpreter_;
  Libraries libraries_;
  std::set<std::string> uncompiled_;                          // names of libraries
  std::map<std::string, std::string, std::less<>> unusable_;  // the error of each such library, by name
  FunctionIndex index_;
  size_t code_bytes_ = 0;
  uint64_t seen_changes_ = 0;
};

}  // namespace tessera
