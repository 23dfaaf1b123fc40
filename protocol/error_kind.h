// What an error reply of another server means. Only this file's table knows the texts.
#pragma once

#include <cstdint>
#include <string_view>

namespace tessera {

enum class ErrorKind : uint8_t {
  kOther,  // also for a reply that is no error
  // ---- by their first word
  kApplied,
  kAsk,
  kBusy,
  kBusyKey,
  kClusterDown,
  kCrossSlot,
  kIoError,
  kLoading,
  kMasterDown,
  kMisconf,
  kMoved,
  kNoAuth,
  kNoMasterLink,
  kNoPerm,
  kNoReplicas,
  kNoScript,
  kOutOfMemory,
  kReadOnly,
  kTryAgain,
  kUnblocked,
  kUncommitted,
  kWrongNode,
  kWrongPass,
  kWrongType,
  // ---- by their first words, because Redis gives them no code of their own
  kUnknownCommand,
  kUnknownSubcommand,
  kWrongArity,
  kNoSuchDatabase,
  kDumpVersion,
  kTooManyClients,
  kWaitOnReplica,
  kUnusableLibrary,  // FUNCTION LOAD has failed because of the library's Lua code
  kRoleChanged,      // a blocked command has ended, because its primary has become a replica
};

// `error` is the text of an error, or a whole reply in RESP.
ErrorKind KindOfError(std::string_view error);

// Whether a CLUSTERDOWN is that of a command which its node has passed on to other shards. Some may have executed it.
bool MayHaveRunOnSomeShards(std::string_view error);

// Without a leading "ERR ".
inline std::string_view WithoutGenericCode(std::string_view text) {
  return text.starts_with("ERR ") ? text.substr(4) : text;
}

template <typename... Kinds>
bool IsErrorOf(std::string_view error, Kinds... kinds) {
  const ErrorKind kind = KindOfError(error);
  return ((kind == kinds) || ...);
}

}  // namespace tessera
