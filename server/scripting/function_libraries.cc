#include "server/scripting/function_libraries.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "protocol/args.h"
#include "protocol/split_args.h"
#include "server/execution/context.h"
#include "server/records/log.h"
#include "server/scripting/lua/interpreter.h"
#include "server/scripting/shebang.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr std::string_view kNameRule =
    "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

bool IsName(std::string_view name) {
  return !name.empty() && std::ranges::all_of(name, [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; });
}

// The name in "#!lua name=library"; empty: `error` says what is wrong with the line.
std::string NameOf(std::string_view code, std::string* error) {
  const auto fail = [error](std::string text) {
    *error = std::move(text);
    return std::string();
  };
  if (!code.starts_with("#!")) return fail("ERR Missing library metadata");
  const std::optional<scripting::Shebang> shebang = scripting::ReadShebang(code);
  if (!shebang || shebang->words.empty()) return fail("ERR Invalid library metadata");
  std::string_view name;
  bool named = false;
  for (const std::string_view option : std::span(shebang->words).subspan(1)) {
    if (!protocol::EqualsIgnoreCase(option.substr(0, 5), "name="))
      return fail(fmt::format("ERR Invalid metadata value given: {}", option));
    if (std::exchange(named, true)) return fail("ERR Invalid metadata value, name argument was given multiple times");
    name = option.substr(5);
  }
  if (!named) return fail("ERR Library name was not given");
  if (!IsName(name)) return fail(std::string(kNameRule));
  if (const auto engine = std::string_view(shebang->words[0]).substr(2); !protocol::EqualsIgnoreCase(engine, "lua"))
    return fail(fmt::format("ERR Engine '{}' not found", engine));
  return std::string(name);
}

// What a library is known by, also one that does not compile.
std::string KeyOf(std::string_view code) {
  std::string error, name = NameOf(code, &error);
  return name.empty() ? std::string(code.substr(0, code.find('\n'))) : name;
}

std::string ShownName(std::string_view key) { return IsName(key) ? fmt::format("'{}'", key) : "without a name"; }

}  // namespace

FunctionLibraries::FunctionLibraries(store::Keyspace& keyspace, RunningScript& running)
    : keyspace_(keyspace),
      running_(running),
      interpreter_(std::make_shared<scripting::Interpreter>(scripting::Purpose::kFunctions, running)) {}

FunctionLibraries::~FunctionLibraries() = default;

void FunctionLibraries::Release(FunctionLibrary& library) {
  for (scripting::RegisteredFunction& function : library.functions) function.function.Release();
  library.functions.clear();
  library.chunk.Release();
}

std::string FunctionLibraries::Compile(std::string_view code, FunctionLibrary* library, bool is_stored) {
  std::string error;
  if (NameOf(code, &error).empty()) return error;
  library->chunk = interpreter_->Compile(code.substr(code.find('\n')), &error);
  if (!library->chunk) return "ERR Error compiling function: " + error;
  {
    using Loading = RunningScript::Loading;
    const Loading loading(running_, is_stored ? Loading::kStoredCodeUs : Loading::kNewCodeUs);
    error = interpreter_->LoadLibrary(library->chunk.reference, &library->functions);
  }
  if (!error.empty()) {
    Release(*library);
    return "ERR Error registering functions: " + error;
  }
  std::set<std::string_view> names;
  for (const scripting::RegisteredFunction& function : library->functions) {
    if (!IsName(function.name)) {
      error = "ERR Error registering functions: " + std::string(kNameRule);
    } else if (!names.insert(function.name).second) {
      error = "ERR Error registering functions: ERR Function already exists in the library";
    }
  }
  if (names.empty() && error.empty()) error = "ERR No functions registered";
  if (!error.empty()) Release(*library);
  return error;
}

std::string FunctionLibraries::FindNameConflict(const Libraries& added, bool flush) const {
  FunctionIndex earlier;
  for (const auto& [name, library] : added) {
    for (const scripting::RegisteredFunction& function : library.functions) {
      bool taken = false, had_it = false;
      for (const auto& [owner, present] :
           flush ? std::span<const FunctionIndex::Entry>() : index_.FindAll(function.name)) {
        taken |= !added.contains(owner);
        had_it |= owner == name && present->name == function.name;
      }
      // A conflict that came from a file or a primary does not keep either library from being updated.
      if ((taken && !had_it) || earlier.Find(function.name) != nullptr)
        return fmt::format("ERR Function {} already exists", function.name);
    }
    earlier.Add(name, library.functions);
  }
  return {};
}

void FunctionLibraries::Install(FunctionLibrary library, std::string_view code) {
  if (const auto present = libraries_.find(library.name); present != libraries_.end()) Remove(present);
  library.code = keyspace_.functions().Add(code);
  seen_changes_ = keyspace_.functions().changes();
  code_bytes_ += code.size();
  FunctionLibrary& installed = libraries_[library.name];
  installed = std::move(library);
  index_.Add(installed.name, installed.functions);
  if (!installed.chunk) uncompiled_.insert(installed.name);
}

void FunctionLibraries::Remove(Libraries::iterator place) {
  FunctionLibrary& library = place->second;
  code_bytes_ -= library.code->size();
  keyspace_.functions().Remove(library.code);
  seen_changes_ = keyspace_.functions().changes();
  uncompiled_.erase(library.name);
  unusable_.erase(library.name);
  index_.Remove(library.functions);
  Release(library);
  libraries_.erase(place);
}

void FunctionLibraries::Follow() {
  if (seen_changes_ == keyspace_.functions().changes()) return;
  for (auto& [name, library] : libraries_) Release(library);
  libraries_.clear();
  uncompiled_.clear();
  unusable_.clear();
  index_ = {};
  code_bytes_ = 0;
  const std::list<std::string>& codes = keyspace_.functions().items();
  for (auto next = codes.begin(); next != codes.end();) {
    const auto code = next++;
    const std::string name = KeyOf(*code);
    if (!libraries_.try_emplace(name, FunctionLibrary{.name = name, .code = code, .functions = {}}).second) {
      log::Warning("The data has two function libraries with the name {}. The second one is dropped.",
                   protocol::Quoted(name));
      keyspace_.functions().Remove(code);
      continue;
    }
    uncompiled_.insert(name);
    code_bytes_ += code->size();
  }
  seen_changes_ = keyspace_.functions().changes();
}

// Libraries that do not compile stay in the dataset, because it may have the only copy of their code.
void FunctionLibraries::CompileAll() {
  Follow();
  if (uncompiled_.empty()) return;
  for (const std::string& name : std::exchange(uncompiled_, {})) {
    FunctionLibrary& library = libraries_.at(name);
    if (std::string error = Compile(*library.code, &library, /*is_stored=*/true); !error.empty()) {
      log::Warning("The function library {} is kept, but cannot be used: {}", ShownName(name), error);
      unusable_[name] = std::move(error);
    }
    for (const scripting::RegisteredFunction& function : library.functions)
      for (const FunctionIndex::Entry& other : index_.FindAll(function.name))
        log::Warning(
            "Function {} of library {} has the same name as function {} of library {}. FCALL prefers the exact "
            "spelling, then the library whose name sorts first. Rename one of them: Redis and Valkey do not load such "
            "data.",
            function.name, name, other.function->name, other.library);
    index_.Add(library.name, library.functions);
  }
}

std::string FunctionLibraries::Load(std::string_view code, bool replace, std::string* error) {
  Follow();
  std::string name = NameOf(code, error);
  if (name.empty()) return {};
  *error = !replace && libraries_.contains(name) ? fmt::format("ERR Library '{}' already exists", name)
                                                 : Add({std::string(code)}, {.replace = true});
  return error->empty() ? name : std::string();
}

std::string FunctionLibraries::Add(const std::vector<std::string>& codes, Present present, Unusable unusable) {
  CompileAll();
  Libraries added;
  std::vector<std::string> names;  // in the order of `codes`
  const auto refuse = [&](std::string error) {
    for (auto& [name, library] : added) Release(library);
    return error;
  };
  for (const std::string& code : codes) {
    const std::string& name = names.emplace_back(KeyOf(code));
    if (added.contains(name)) return refuse(fmt::format("ERR Library '{}' already exists", name));
    FunctionLibrary& library = added[name];
    library.name = name;
    const bool is_stored = unusable != Unusable::kRefuse;
    if (const std::string error = Compile(code, &library, is_stored); !error.empty() && !is_stored)
      return refuse(error);
    if (!present.flush && !present.replace && libraries_.contains(name))
      return refuse(fmt::format("ERR Library {} already exists", name));
  }
  if (const std::string error = FindNameConflict(added, present.flush); !error.empty()) return refuse(error);
  if (present.trial) return refuse({});
  while (present.flush && !libraries_.empty()) Remove(libraries_.begin());
  for (size_t i = 0; i < codes.size(); ++i) Install(std::move(added.at(names[i])), codes[i]);
  return {};
}

void FunctionLibraries::Take(const std::vector<std::string>& codes, bool flush) {
  if (flush) keyspace_.functions().Clear();
  Follow();
  for (const std::string& code : codes) Install({.name = KeyOf(code), .code = {}, .functions = {}}, code);
}

std::string FunctionLibraries::WithPlainName(std::string_view code) {
  std::string error;
  const std::string name = NameOf(code, &error);
  return name.empty() ? std::string(code) : fmt::format("#!lua name={}{}", name, code.substr(code.find('\n')));
}

std::string FunctionLibraries::NameIn(std::string_view code, std::string* error) { return NameOf(code, error); }

const std::string* FunctionLibraries::CodeOf(std::string_view name) {
  Follow();
  const auto found = libraries_.find(name);
  return found == libraries_.end() ? nullptr : &*found->second.code;
}

bool FunctionLibraries::Delete(std::string_view name) {
  Follow();
  const auto found = libraries_.find(name);
  if (found == libraries_.end()) return false;
  Remove(found);
  return true;
}

const scripting::RegisteredFunction* FunctionLibraries::Find(std::string_view name) {
  CompileAll();
  return index_.Find(name);
}

bool FunctionLibraries::IsUnusable(std::string_view name) {
  if (!running_.active()) CompileAll();  // otherwise the interpreter may be in use
  return unusable_.contains(name);
}

// The functions of an unusable library are unknown, so any missing function may be one of them.
std::string FunctionLibraries::NotFoundError() const {
  if (unusable_.empty()) return "ERR Function not found";
  const auto& [name, error] = *unusable_.begin();
  return fmt::format("ERR Function not found. It may be in the library {}, which cannot be used: {}", ShownName(name),
                     error.substr(error.find(' ') + 1));
}

void FunctionLibraries::Call(CommandContext& ctx, bool read_only) {
  running_.ShowToMonitors(ctx);
  const scripting::RegisteredFunction* const function = Find(ctx.argv[1]);
  if (function == nullptr) return ctx.reply.Error(NotFoundError());
  if (!RunningScript::CheckKeyCount(ctx, "ERR Bad number of keys provided")) return;
  running_.Run(ctx, {.purpose = scripting::Purpose::kFunctions,
                     .function = function->function,
                     .name = function->name,
                     .flags = function->flags,
                     .read_only = read_only,
                     .first_key = 3});
}

uint64_t FunctionLibraries::FlagsOf(std::string_view function) {
  const scripting::RegisteredFunction* const found = Find(function);
  return found == nullptr ? RunningScript::kFlagsOfNone : RunningScript::CommandFlagsOf(found->flags);
}

const std::map<std::string, FunctionLibrary, std::less<>>& FunctionLibraries::all() {
  CompileAll();
  return libraries_;
}

size_t FunctionLibraries::function_count() {
  CompileAll();
  return index_.size();
}

size_t FunctionLibraries::memory() const { return interpreter_->memory(); }

size_t FunctionLibraries::code_bytes() {
  Follow();
  return code_bytes_;
}

}  // namespace tessera
