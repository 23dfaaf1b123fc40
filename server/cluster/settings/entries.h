// What the entries of the shared settings mean. The name of an entry is a letter for its kind, and then its own name.
//
//   F, S       the last FUNCTION FLUSH and SCRIPT FLUSH; the body only tells one flush from the next
//   b option   the stored value of an option that is temporary now
//   f library  its code; empty if it is deleted
//   o option   its value
//   s SHA-1    the script
//   t option   marks the option's entry of the same version as temporary
//   u user     its rules, as ACL LIST shows them; empty if it is deleted
//
// Entries take effect in the order of their names. So flushes come first, and requirepass comes before the default
// user.
//
// CONFIG SET on proxy-port or primary-port makes a temporary entry. As on one server, it ends when the whole deployment
// restarts. Each process therefore knows a version `live_since`: the first change that it has witnessed, or that a
// node has witnessed whose report it has received. An earlier temporary entry is not in force.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/settings/state.h"
#include "protocol/ascii.h"
#include "server/acl/users.h"

namespace tessera::shared {

using cluster::settings::Change;
using cluster::settings::Entries;
using cluster::settings::Entry;
using cluster::settings::State;

enum Kind : char { kFunction = 'f', kOption = 'o', kScript = 's', kUser = 'u', kStored = 'b', kTemporary = 't' };
inline constexpr uint64_t kNothingIsLive = std::numeric_limits<uint64_t>::max();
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

inline bool IsTemporary(const Entries& entries, const Entries::value_type& entry) {
  const auto mark =
      IsOfKind(entry.first, kOption) ? entries.find(EntryName(kTemporary, OwnName(entry.first))) : entries.end();
  return mark != entries.end() && mark->second.version == entry.second.version;
}

// What counts in place of this entry. Null if the configured value does.
inline const Entry* InForce(const Entries& entries, const Entries::value_type& entry, uint64_t live_since) {
  if (entry.second.version >= live_since || !IsTemporary(entries, entry)) return &entry.second;
  const auto stored = entries.find(EntryName(kStored, OwnName(entry.first)));
  return stored == entries.end() ? nullptr : &stored->second;
}

// Null if the option is not shared, or no longer.
inline const std::string* OptionInForce(const Entries& entries, std::string_view name, uint64_t live_since) {
  const auto found = entries.find(EntryName(kOption, name));
  const Entry* entry = found == entries.end() ? nullptr : InForce(entries, *found, live_since);
  return entry == nullptr ? nullptr : &entry->body;
}

// Returns the error of ACL SETUSER, or nothing. A deleted user leaves `user` empty.
inline std::string ParseUser(const acl::Users& users, std::string_view name, std::string_view body,
                             std::optional<acl::User>& user) {
  user.reset();
  return body.empty() ? std::string() : users.Derive(name, nullptr, protocol::SplitWords(body, " "), user);
}

}  // namespace tessera::shared
