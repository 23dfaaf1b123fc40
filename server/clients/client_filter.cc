#include "server/clients/client_filter.h"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/args.h"
#include "protocol/number.h"
#include "server/acl/users.h"
#include "server/clients/client_info.h"

namespace tessera {
namespace {

using Trait = ClientFilter::Trait;

struct Option {
  std::string_view name;
  Trait trait;
  bool negatable = true;  // NOT-...
};
constexpr Option kOptions[] = {
    {"ID", Trait::kId},
    {"TYPE", Trait::kType},
    {"USER", Trait::kUser},
    {"ADDR", Trait::kAddress},
    {"LADDR", Trait::kLocalAddress},
    {"IP", Trait::kIp},
    {"NAME", Trait::kName},
    {"FLAGS", Trait::kFlags},
    {"LIB-NAME", Trait::kLibraryName},
    {"LIB-VER", Trait::kLibraryVersion},
    {"DB", Trait::kDatabase},
    {"CAPA", Trait::kCapabilities},
    {"IDLE", Trait::kIdle, false},
    {"MAXAGE", Trait::kAge, false},
};
// Letters of CLIENT LIST; "r" is the only capability a client can name.
constexpr std::string_view kFlagLetters = "ABEIMNOPRSTUbcdeirtux", kCapabilityLetters = "r";

const Option* FindOption(std::string_view word, bool& negated) {
  negated = word.size() > 4 && protocol::EqualsIgnoreCase(word.substr(0, 4), "NOT-");
  if (negated) word.remove_prefix(4);
  const auto option =
      std::ranges::find_if(kOptions, [word](const Option& o) { return protocol::EqualsIgnoreCase(o.name, word); });
  return option == std::end(kOptions) || (negated && !option->negatable) ? nullptr : option;
}

bool HasAll(std::string_view letters, std::string_view wanted) {
  return wanted.find_first_not_of(letters) == std::string_view::npos;
}

// Reads a value into the condition; returns the error, or an empty string. `name`: of the option as in error texts.
std::string ReadValue(std::string_view name, std::string_view value, int64_t databases, const acl::Users& users,
                      ClientFilter::Condition& condition) {
  const auto number = protocol::ParseInt64(value);
  const auto seconds = [&](std::string_view called) -> std::string {
    if (!number) return fmt::format("ERR {} is not an integer or out of range", called);
    if (*number <= 0) return fmt::format("ERR {} should be greater than 0", called);
    condition.numbers = {*number};
    return {};
  };
  const auto letters = [&](std::string_view known, std::string_view called) -> std::string {
    if (HasAll(known, value)) return {};
    return fmt::format("ERR Unknown {} found in the {} filter: {}", called, condition.negated ? name : "provided",
                       value);
  };
  condition.text = value;
  switch (condition.trait) {
    case Trait::kType: {
      const auto type = ClientTypeByName(value);
      if (!type) return fmt::format("ERR Unknown client type '{}'", value);
      condition.numbers = {static_cast<int64_t>(*type)};
      return {};
    }
    case Trait::kUser:
      return users.Find(value) != nullptr ? std::string() : fmt::format("ERR No such user '{}'", value);
    case Trait::kFlags:
      return letters(kFlagLetters, "flags");
    case Trait::kCapabilities:
      return letters(kCapabilityLetters, "capa");
    case Trait::kDatabase:
      if (!number) return fmt::format("ERR {} is not an integer or out of range", name);
      if (*number < 0 || *number >= databases)
        return fmt::format("ERR {} number should be between 0 and {}", name, databases - 1);
      condition.numbers = {*number};
      return {};
    case Trait::kIdle:
      return seconds("idle");
    case Trait::kAge:
      return seconds("maxage");
    default:
      return {};
  }
}

// As many as there are.
std::string ReadIds(protocol::ArgReader& args, bool negated, std::vector<int64_t>& ids) {
  do {
    const auto id = protocol::ParseInt64(args.Next());
    if (!id && negated) return std::string(protocol::kSyntaxError);
    if (!id || *id <= 0) return "ERR client-id should be greater than 0";
    ids.push_back(*id);
  } while (args.HasNext() && protocol::ParseInt64(args.Peek()));
  return {};
}

}  // namespace

bool ClientFilter::Condition::Holds(const Session& session, int64_t now_us) const {
  const auto is = [this](int64_t number) { return std::ranges::find(numbers, number) != numbers.end(); };
  const auto is_called = [this](std::string_view name) { return !name.empty() && name == text; };
  switch (trait) {
    case Trait::kId:
      return is(static_cast<int64_t>(session.id));
    case Trait::kType:
      return is(static_cast<int64_t>(TypeOf(session)));
    case Trait::kUser:
      return session.user->name() == text;
    case Trait::kAddress:
      return session.peer == text;
    case Trait::kLocalAddress:
      return session.local == text;
    case Trait::kIp:
      return std::string_view(session.peer).substr(0, session.peer.rfind(':')) == text;
    case Trait::kName:
      return is_called(session.name);
    case Trait::kFlags:
      return HasAll(ClientFlags(session), text);
    case Trait::kLibraryName:
      return is_called(session.lib_name);
    case Trait::kLibraryVersion:
      return is_called(session.lib_version);
    case Trait::kDatabase:
      return is(session.db);
    case Trait::kCapabilities:
      return HasAll(session.follows ? kCapabilityLetters : "", text);
    case Trait::kIdle:
      return (now_us - session.last_interaction_us) / 1000000 >= numbers.front();
    case Trait::kAge:
      return (now_us - session.created_us) / 1000000 >= numbers.front();
  }
  return false;
}

bool ClientFilter::Matches(const Session& session, int64_t now_us) const {
  return std::ranges::all_of(
      conditions, [&](const Condition& condition) { return condition.Holds(session, now_us) != condition.negated; });
}

std::string ReadClientFilter(std::span<const std::string_view> words, int64_t databases, const acl::Users& users,
                             ClientFilter& filter) {
  protocol::ArgReader args(words, 0);
  while (args.HasNext()) {
    const std::string_view word = args.Peek();
    if (args.Check("SKIPME", 1)) {
      const std::string_view answer = args.Next();
      filter.skip_me = protocol::EqualsIgnoreCase(answer, "yes");
      if (!filter.skip_me && !protocol::EqualsIgnoreCase(answer, "no")) args.SyntaxError();
      continue;
    }
    bool negated;
    const Option* option = FindOption(word, negated);
    if (option == nullptr || args.Remaining() < 2) {
      args.SyntaxError();
      break;
    }
    args.Skip();
    ClientFilter::Condition condition{.trait = option->trait, .negated = negated};
    const std::string name = (negated ? "NOT-" : "") + std::string(option->name);
    std::string error = option->trait == Trait::kId ? ReadIds(args, negated, condition.numbers)
                                                    : ReadValue(name, args.Next(), databases, users, condition);
    if (!error.empty()) return error;
    // Of the same option twice the last counts.
    std::erase_if(filter.conditions, [&](const ClientFilter::Condition& other) {
      return other.trait == condition.trait && other.negated == negated;
    });
    filter.conditions.push_back(std::move(condition));
  }
  return args.error();
}

}  // namespace tessera
