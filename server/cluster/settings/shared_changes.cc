#include "server/cluster/settings/shared_changes.h"

#include <fmt/format.h>

#include <algorithm>

#include "persistence/rdb/dump.h"
#include "protocol/args.h"
#include "server/cluster/settings/local_settings.h"
#include "server/config/options.h"
#include "server/config/supervision.h"
#include "server/net/peer_client.h"
#include "server/scripting/scripts.h"

namespace tessera::shared {
namespace {

using protocol::EqualsIgnoreCase;
using ReplyType = protocol::Reply::Type;

void Put(const Draft& draft, Kind kind, std::string_view name, std::string body) {
  draft.change.bodies[EntryName(kind, name)] = std::move(body);
}

// The shared user, or else this node's.
std::optional<acl::User> CurrentUser(const Draft& draft, std::string_view name) {
  std::optional<acl::User> user;
  if (const std::string* body = BodyOf(draft.state.entries, kUser, name)) {
    if (!ParseUser(draft.services.users, name, *body, user).empty()) user.reset();
    if (user && HasOutdatedPassword(draft.services, *user)) user.emplace(*draft.services.users.default_user());
  } else if (const auto local = draft.services.users.Find(name)) {
    user.emplace(*local);
  }
  return user;
}

// The nodes take a new password of their user, if the rules revoke the one that they log in with.
void KeepNodesLoggedIn(const Draft& draft, const acl::User& user) {
  const PeerClient::Command login = PeerClient::LoginOf(draft.services.config);
  const std::string& named = draft.services.config.masteruser;
  const bool is_their_user = user.name() == (named.empty() ? "default" : named) && !config::HasSupervisor();
  if (!is_their_user || user.MayEnter(login.empty() ? "" : login.back())) return;
  for (const std::string_view rule : draft.argv.subspan(3))
    if (rule.starts_with('>') && user.MayEnter(rule.substr(1)))
      Put(draft, kOption, "masterauth", std::string(rule.substr(1)));
}

Error SetUser(const Draft& draft) {
  const acl::Users& users = draft.services.users;
  const std::string_view name = draft.argv[2];
  const std::optional<acl::User> base = CurrentUser(draft, name);
  std::optional<acl::User> user, read_back;
  if (const std::string error = users.Derive(name, base ? &*base : nullptr, draft.argv.subspan(3), user);
      !error.empty())
    return "ERR " + error;
  const std::string rules = user ? user->Text() : "";
  if (!ParseUser(users, name, rules, read_back).empty() || !read_back || read_back->Text() != rules)
    return "ERR these rules cannot be shared, because ACL LIST cannot show them without ambiguity";
  Put(draft, kUser, name, rules);
  if (draft.as_one_server && user) KeepNodesLoggedIn(draft, *user);
  return {};
}

// A user that this node does not know gets an entry too, because another node may have it.
Error DeleteUsers(const Draft& draft) {
  draft.reply = {.type = ReplyType::kInteger};
  for (const std::string_view name : draft.argv.subspan(2)) {
    if (name == "default") return "ERR The 'default' user cannot be removed";
    if (CurrentUser(draft, name) && !draft.change.bodies.contains(EntryName(kUser, name))) ++draft.reply.integer;
    Put(draft, kUser, name, {});
  }
  return {};
}

void RemoveTemporaryMarks(const State& state, std::string_view option, Change& change) {
  for (const Kind kind : {kTemporary, kStored})
    if (BodyOf(state.entries, kind, option) != nullptr) change.bodies[EntryName(kind, option)] = std::nullopt;
}

// Passwords are always stored, so that no restart opens a server.
void PutOption(const Draft& draft, const config::Option& option, std::string value) {
  RemoveTemporaryMarks(draft.state, option.name, draft.change);
  if (draft.as_one_server && (option.flags & config::kSensitive) == 0) {
    Put(draft, kTemporary, option.name, {});
    if (const std::string* stored = OptionInForce(draft.state.entries, option.name, kNothingIsLive))
      Put(draft, kStored, option.name, *stored);
  }
  Put(draft, kOption, option.name, std::move(value));
}

// Otherwise a node that has a masterauth would not log in with a new requirepass.
void AddMasterauth(const config::Options& options, std::vector<std::string_view>& pairs) {
  const auto value_of = [&](std::string_view name) -> std::optional<std::string_view> {
    for (size_t i = 0; i + 1 < pairs.size(); i += 2)
      if (options.Find(pairs[i]) == options.Find(name)) return pairs[i + 1];
    return std::nullopt;
  };
  const std::string_view user = value_of("masteruser").value_or(options.config().masteruser);
  const std::optional<std::string_view> password = value_of("requirepass");
  if (password && !value_of("masterauth") && pairs.size() % 2 == 0 && (user.empty() || user == "default"))
    pairs.insert(pairs.end(), {"masterauth", *password});
}

Error SetOptions(const Draft& draft) {
  config::Options& options = draft.services.options;
  std::vector<std::string_view> pairs(draft.argv.begin() + 2, draft.argv.end());
  if (draft.as_one_server) AddMasterauth(options, pairs);
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const config::Option* option = options.Find(pairs[i]);
    if (option == nullptr || CanBeShared(*option)) continue;
    if (option->name == "cluster-shards" || option->name == "cluster-replicas-per-shard")
      return fmt::format("ERR the option '{}' spreads by itself. Use CONFIG SET without CLUSTER APPLY", option->name);
    return fmt::format("ERR the option '{}' belongs to one node, and cannot be shared", option->name);
  }
  if (Error error = options.Set(pairs, {.trial = true})) return error;

  for (size_t i = 0; i < pairs.size(); i += 2) {
    const config::Option& option = *options.Find(pairs[i]);
    std::string value(pairs[i + 1]), ignored;
    // A share of the memory must stay one. Other values are made complete, because some set only a part of an option.
    if (!value.ends_with('%')) {
      config::Config config = options.config();
      if (const std::string* before = OptionInForce(draft.state.entries, option.name, draft.live_since))
        config::SetOptionFromText(config, option, *before, ignored);
      config::SetOptionFromText(config, option, value, ignored);
      value = config::OptionText(config, option);
    }
    // Otherwise the entry of the default user would bring the old password back.
    if (option.name == "requirepass" && BodyOf(draft.state.entries, kUser, "default") != nullptr) {
      if (std::optional<acl::User> user = CurrentUser(draft, "default")) {
        user->SetOnlyPassword(value);
        Put(draft, kUser, "default", user->Text());
      }
    }
    PutOption(draft, option, std::move(value));
  }
  return {};
}

bool HasLibrary(const Draft& draft, std::string_view name) {
  const std::string* code = BodyOf(draft.state.entries, kFunction, name);
  return code != nullptr ? !code->empty() : draft.services.scripts.functions().CodeOf(name) != nullptr;
}

Error PutLibrary(const Draft& draft, std::string_view code, bool replace) {
  std::string error;
  const std::string name = FunctionLibraries::NameIn(code, &error);
  if (name.empty()) return error;
  const auto added = draft.change.bodies.find(EntryName(kFunction, name));
  const bool is_twice = added != draft.change.bodies.end() && !added->second.value_or("").empty();
  if (is_twice || (!replace && HasLibrary(draft, name))) return fmt::format("ERR Library '{}' already exists", name);
  Put(draft, kFunction, name, std::string(code));
  return {};
}

Error LoadLibrary(const Draft& draft) {
  const auto flags = draft.argv.subspan(2, draft.argv.size() - 3);
  for (const std::string_view flag : flags)
    if (!EqualsIgnoreCase(flag, "REPLACE")) return fmt::format("ERR Unknown option given: {}", flag);
  if (Error error = PutLibrary(draft, draft.argv.back(), !flags.empty())) return error;
  draft.reply = {.type = ReplyType::kBulk, .text = std::string(OwnName(draft.change.bodies.begin()->first))};
  return {};
}

Error DeleteLibrary(const Draft& draft) {
  const std::string_view name = draft.argv[2];
  if (!HasLibrary(draft, name) && draft.services.scripts.functions().CodeOf(name) == nullptr)
    return "ERR Library not found";
  Put(draft, kFunction, name, {});
  return {};
}

// A node flushes only once. The entries keep the known libraries from coming back with an older file.
void DeleteAllLibraries(const Draft& draft) {
  draft.change.bodies[std::string(kFunctionFlush)] = std::to_string(draft.change.id);
  for (const auto& [name, entry] : draft.state.entries)
    if (IsOfKind(name, kFunction)) draft.change.bodies[name] = "";
  for (const auto& [name, library] : draft.services.scripts.functions().all()) Put(draft, kFunction, name, {});
}

bool HasValidFlushMode(const Draft& draft) {
  return draft.argv.size() == 2 || (draft.argv.size() == 3 && (EqualsIgnoreCase(draft.argv[2], "SYNC") ||
                                                               EqualsIgnoreCase(draft.argv[2], "ASYNC")));
}

Error FunctionSyntaxError(const Draft& draft) {
  return fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try FUNCTION HELP.", draft.argv[1]);
}

Error FlushLibraries(const Draft& draft) {
  if (draft.argv.size() > 3) return FunctionSyntaxError(draft);
  if (!HasValidFlushMode(draft)) return "ERR FUNCTION FLUSH only supports SYNC|ASYNC option";
  DeleteAllLibraries(draft);
  return {};
}

Error RestoreLibraries(const Draft& draft) {
  if (draft.argv.size() > 4) return FunctionSyntaxError(draft);
  const std::string_view policy = draft.argv.size() > 3 ? draft.argv[3] : "APPEND";
  const bool flush = EqualsIgnoreCase(policy, "FLUSH"), append = EqualsIgnoreCase(policy, "APPEND");
  if (!flush && !append && !EqualsIgnoreCase(policy, "REPLACE"))
    return "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.";
  std::vector<std::string> libraries;
  const persistence::DumpRead read = persistence::ReadFunctionsDump(draft.argv[2], &libraries);
  if (read == persistence::DumpRead::kBadFooter) return "ERR DUMP payload version or checksum are wrong";
  if (read != persistence::DumpRead::kOk) return "ERR failed loading functions from the payload";
  if (flush) DeleteAllLibraries(draft);
  for (const std::string& code : libraries) {
    // Unlike FUNCTION LOAD, it does not quote the name.
    std::string ignored;
    if (const std::string name = FunctionLibraries::NameIn(code, &ignored); append && HasLibrary(draft, name))
      return fmt::format("ERR Library {} already exists", name);
    if (Error error = PutLibrary(draft, code, !append)) return error;
  }
  return {};
}

Error LoadScript(const Draft& draft) {
  draft.reply = {.type = ReplyType::kBulk, .text = Scripts::DigestOf(draft.argv[2])};
  Put(draft, kScript, draft.reply.text, std::string(draft.argv[2]));
  return {};
}

Error FlushSharedScripts(const Draft& draft) {
  if (!HasValidFlushMode(draft)) return "ERR SCRIPT FLUSH only support SYNC|ASYNC option";
  draft.change.bodies[std::string(kScriptFlush)] = std::to_string(draft.change.id);
  for (const auto& [name, entry] : draft.state.entries)
    if (IsOfKind(name, kScript)) draft.change.bodies[name] = std::nullopt;
  return {};
}

struct SharedCommand {
  std::string_view name;
  Builder build;
};
constexpr SharedCommand kSharedCommands[] = {
    {"acl|setuser", SetUser},           {"acl|deluser", DeleteUsers},       {"config|set", SetOptions},
    {"function|load", LoadLibrary},     {"function|delete", DeleteLibrary}, {"function|restore", RestoreLibraries},
    {"function|flush", FlushLibraries}, {"script|load", LoadScript},        {"script|flush", FlushSharedScripts}};

}  // namespace

bool CanBeShared(const config::Option& option) {
  return (option.flags & (config::kNodeLocal | config::kImmutable | config::kProtected)) == 0;
}

void StoreTemporaryOptions(const State& state, uint64_t live_since, Change& change) {
  for (const auto& entry : state.entries)
    if (entry.second.version >= live_since && IsTemporary(state.entries, entry))
      RemoveTemporaryMarks(state, OwnName(entry.first), change);
}

Builder FindBuilder(std::string_view command) {
  const auto* found = std::ranges::find(kSharedCommands, command, &SharedCommand::name);
  return found == std::end(kSharedCommands) ? nullptr : found->build;
}

}  // namespace tessera::shared
