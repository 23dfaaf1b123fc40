// What the entries of the shared settings mean. The name of an entry is a letter for its kind, and then its own name.
//
//   F, S       the last FUNCTION FLUSH and SCRIPT FLUSH; the body only tells one flush from the next
//   f library  its code; empty if it is deleted
//   o option   its value
//   s SHA-1    the script
//   u user     its rules, as ACL LIST shows them; empty if it is deleted
//
// Entries take effect in the order of their names. So flushes come first, and requirepass comes before the default
// user.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "cluster/settings/state.h"
#include "protocol/ascii.h"
#include "server/acl/users.h"

namespace tessera::shared {

using cluster::settings::Change;
using cluster::settings::Entries;
using cluster::settings::State;

enum Kind : char { kFunction = 'f', kOption = 'o', kScript = 's', kUser = 'u' };
inline constexpr std::string_view kFunctionFlush = "F", kScriptFlush = "S", kAppendOnly = "oappendonly";

struct KindName {
  Kind kind;
  std::string_view name;
};
inline constexpr KindName kKindNames[] = {
    {kFunction, "function"}, {kOption, "option"}, {kScript, "script"}, {kUser, "user"}};

inline std::string EntryName(Kind kind, std::string_view name) { return std::string(1, kind).append(name); }
inline bool IsOfKind(std::string_view entry, Kind kind) { return entry.starts_with(static_cast<char>(kind)); }
inline std::string_view OwnName(std::string_view entry) { return entry.substr(1); }

// Null if there is no such entry.
inline const std::string* BodyOf(const Entries& entries, Kind kind, std::string_view name) {
  const auto found = entries.find(EntryName(kind, name));
  return found == entries.end() ? nullptr : &found->second.body;
}

// Returns the error of ACL SETUSER, or nothing. A deleted user leaves `user` empty.
inline std::string ParseUser(const acl::Users& users, std::string_view name, std::string_view body,
                             std::optional<acl::User>& user) {
  user.reset();
  return body.empty() ? std::string() : users.Derive(name, nullptr, protocol::SplitWords(body, " "), user);
}

}  // namespace tessera::shared
