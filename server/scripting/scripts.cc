#include "server/scripting/scripts.h"

#include <fmt/format.h>
#include <sha1.h>

#include <algorithm>
#include <cstring>
#include <span>
#include <utility>

#include "protocol/args.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/records/stats.h"
#include "server/scripting/debug_session.h"
#include "server/scripting/lua/interpreter.h"
#include "server/scripting/shebang.h"

namespace tessera {
namespace {

// As many scripts of EVAL stay compiled; programs that make up a new text for each call would fill the memory.
constexpr size_t kRecentMax = 500;

// Separates a script's flags from its code. Returns an error, or an empty text.
std::string ReadFlags(std::string_view* code, uint32_t* flags) {
  *flags = scripting::kCompatible;
  if (!code->starts_with("#!")) return {};
  *flags = 0;
  const std::optional<scripting::Shebang> shebang = scripting::ReadShebang(*code);
  if (!shebang) return "ERR Invalid script shebang";
  if (shebang->words.empty()) return "ERR Invalid engine in script shebang";
  if (shebang->words[0] != "#!lua")
    return fmt::format("ERR Unexpected engine in script shebang: {}", shebang->words[0]);
  for (std::string_view option : std::span(shebang->words).subspan(1)) {
    if (!option.starts_with("flags=")) return fmt::format("ERR Unknown lua shebang option: {}", option);
    option.remove_prefix(6);
    for (bool more = !option.empty(); more;) {
      const size_t comma = option.find(',');
      const std::string_view name = option.substr(0, comma);
      const auto flag = scripting::FlagNamed(name);
      if (!flag) return fmt::format("ERR Unexpected flag in script shebang: {}", name);
      *flags |= *flag;
      more = comma != std::string_view::npos;
      if (more) option.remove_prefix(comma + 1);
    }
  }
  *code = shebang->code;
  return {};
}

}  // namespace

Scripts::Scripts(Services& services)
    : config_(services.config),
      stats_(services.stats),
      running_(services),
      interpreter_(std::make_shared<scripting::Interpreter>(scripting::Purpose::kScripts, running_)),
      functions_(services.keyspace, running_) {}

Scripts::~Scripts() = default;

size_t Scripts::DigestHash::operator()(std::string_view digest) const {
  uint64_t first = 0;
  std::memcpy(&first, digest.data(), std::min(digest.size(), sizeof first));
  constexpr uint64_t kSmallLetters = 0x2020202020202020;
  constexpr uint64_t kSpread = 0x9e3779b97f4a7c15;
  return ((first | kSmallLetters) * kSpread) >> 20;
}

bool Scripts::DigestEqual::operator()(std::string_view a, std::string_view b) const {
  return a == b || protocol::EqualsIgnoreCase(a, b);
}

const Scripts::Entry* Scripts::Find(std::string_view digest) const {
  const auto found = scripts_.find(digest);
  return found == scripts_.end() ? nullptr : &*found;
}

Scripts::Entry* Scripts::Find(std::string_view digest) {
  const auto found = scripts_.find(digest);
  return found == scripts_.end() ? nullptr : &*found;
}

bool Scripts::Has(std::string_view digest) const { return Find(digest) != nullptr; }

bool Scripts::IsLoaded(std::string_view digest) const {
  const Entry* entry = Find(digest);
  return entry != nullptr && !entry->second.by_eval;
}

const std::string* Scripts::CodeOf(std::string_view digest) const {
  const Entry* entry = Find(digest);
  return entry != nullptr ? &entry->second.code : nullptr;
}

std::string Scripts::Compile(std::string_view code, Script& script) {
  if (std::string error = ReadFlags(&code, &script.flags); !error.empty()) return error;
  std::string error;
  script.function = interpreter_->Compile(code, &error);
  return script.function ? std::string() : "ERR Error compiling script (new function): " + error;
}

Scripts::Entry* Scripts::Add(std::string_view code, const std::string& digest, bool by_eval, std::string* error) {
  Script script{.by_eval = by_eval};
  *error = Compile(code, script);
  if (!error->empty()) return nullptr;
  script.code = code;
  Entry& entry = *scripts_.try_emplace(digest, std::move(script)).first;
  code_bytes_ += code.size();
  if (!by_eval) return &entry;
  recent_.push_front(digest);
  entry.second.place = recent_.begin();
  while (recent_.size() > 1 && IsCacheFull()) {  // the new script is about to run
    Forget(scripts_.find(recent_.back()));
    ++stats_.evicted_scripts;
  }
  return &entry;
}

bool Scripts::IsCacheFull() const {
  const int64_t option = config_.maxmemory_scripts;
  const uint64_t limit =
      option < 0 ? config_.maxmemory / 100 * static_cast<uint64_t>(-option) : static_cast<uint64_t>(option);
  return recent_.size() > kRecentMax || (limit != 0 && code_bytes_ > limit);
}

void Scripts::Forget(Cache::iterator script) {
  script->second.function.Release();
  code_bytes_ -= script->second.code.size();
  if (script->second.by_eval) recent_.erase(script->second.place);
  scripts_.erase(script);
}

std::string Scripts::DigestOf(std::string_view code) {
  char digest[SHA1_DIGEST_STRING_LENGTH];
  SHA1Data(reinterpret_cast<const uint8_t*>(code.data()), code.size(), digest);
  return digest;
}

std::string Scripts::Check(std::string_view code) {
  Script script{};
  std::string error = Compile(code, script);
  script.function.Release();
  return error;
}

std::string Scripts::Load(std::string_view code, std::string* error) {
  std::string digest = DigestOf(code);
  Entry* const known = Find(digest);
  if (known == nullptr) return Add(code, digest, false, error) != nullptr ? digest : std::string();
  // From now on it is there until it is flushed.
  if (std::exchange(known->second.by_eval, false)) recent_.erase(known->second.place);
  return digest;
}

void Scripts::Remember(std::string_view code) {
  if (running_.active()) return;  // the interpreter is in use
  const std::string digest = DigestOf(code);
  std::string ignored;
  if (const Entry* known = Find(digest); known == nullptr)
    Add(code, digest, true, &ignored);
  else if (known->second.by_eval)
    recent_.splice(recent_.begin(), recent_, known->second.place);
}

void Scripts::Flush() {
  scripts_.clear();
  recent_.clear();
  code_bytes_ = 0;
  interpreter_ = std::make_shared<scripting::Interpreter>(scripting::Purpose::kScripts, running_);
}

Scripts::Figures Scripts::figures() const { return {scripts_.size(), code_bytes_, interpreter_->memory()}; }

size_t Scripts::interpreter_bytes() const { return interpreter_->memory() + functions_.memory(); }

void Scripts::Eval(CommandContext& ctx, Access access) {
  if (ctx.session.script_debugging == ScriptDebugging::kOff) [[likely]]
    return EvalNow(ctx, access, nullptr);
  DebugScript(ctx, [&](const scripting::Debugging& debugging) { EvalNow(ctx, access, &debugging); });
}

void Scripts::EvalNow(CommandContext& ctx, Access access, const scripting::Debugging* debugging) {
  running_.ShowToMonitors(ctx);
  if (!RunningScript::CheckKeyCount(ctx, kNotAnInteger)) return;
  const std::string_view code = ctx.argv[1];
  const std::string digest = DigestOf(code);
  Entry* entry = Find(digest);
  if (entry == nullptr) {
    std::string error;
    entry = Add(code, digest, true, &error);
    if (entry == nullptr) return ctx.reply.Error(error);
  }
  Run(ctx, *entry, access, debugging);
}

void Scripts::EvalSha(CommandContext& ctx, Access access) {
  if (ctx.session.script_debugging != ScriptDebugging::kOff)
    return ctx.reply.Error("ERR Please use EVAL instead of EVALSHA for debugging");
  running_.ShowToMonitors(ctx);
  // As in Redis, a wrong number of keys is reported before an unknown digest, unless it cannot be a digest at all.
  if (ctx.argv[1].size() == SHA1_DIGEST_STRING_LENGTH - 1 && !RunningScript::CheckKeyCount(ctx, kNotAnInteger)) return;
  Entry* const entry = Find(ctx.argv[1]);
  if (entry == nullptr) return ctx.reply.Error("NOSCRIPT No matching script. Please use EVAL.");
  Run(ctx, *entry, access);
}

void Scripts::Run(CommandContext& ctx, Entry& entry, Access access, const scripting::Debugging* debugging) {
  Script& script = entry.second;
  if (script.by_eval) recent_.splice(recent_.begin(), recent_, script.place);
  running_.Run(ctx, {.purpose = scripting::Purpose::kScripts,
                     .function = script.function,
                     .name = entry.first,
                     .flags = script.flags,
                     .read_only = access == Access::kReadOnly,
                     .first_key = 3,
                     .debugging = debugging});
}

uint64_t Scripts::FlagsOfCode(std::string_view code) const {
  uint32_t flags = 0;
  return ReadFlags(&code, &flags).empty() ? RunningScript::CommandFlagsOf(flags) : RunningScript::kFlagsOfNone;
}

uint64_t Scripts::FlagsOfDigest(std::string_view digest) const {
  const Entry* const entry = Find(digest);
  return entry == nullptr ? RunningScript::kFlagsOfNone : RunningScript::CommandFlagsOf(entry->second.flags);
}

}  // namespace tessera
