#include "protocol/error_kind.h"

#include <algorithm>
#include <utility>

namespace tessera {
namespace {

// The first entry that matches counts.
constexpr std::pair<std::string_view, ErrorKind> kErrorBeginnings[] = {
    {"ERR unknown command", ErrorKind::kUnknownCommand},
    {"ERR unknown subcommand", ErrorKind::kUnknownSubcommand},
    {"ERR wrong number of arguments", ErrorKind::kWrongArity},
    {"ERR DB index is out of range", ErrorKind::kNoSuchDatabase},
    {"ERR DUMP payload version", ErrorKind::kDumpVersion},
    {"ERR max number of clients", ErrorKind::kTooManyClients},
    {"ERR operation not permitted", ErrorKind::kNoAuth},
    {"ERR WAIT cannot be used with replica", ErrorKind::kWaitOnReplica},
    {"ERR WAITAOF cannot be used with replica", ErrorKind::kWaitOnReplica},
    {"ERR Error compiling function:", ErrorKind::kUnusableLibrary},
    {"ERR Error registering functions:", ErrorKind::kUnusableLibrary},
    {"UNBLOCKED force unblock", ErrorKind::kRoleChanged},
    {"APPLIED", ErrorKind::kApplied},
    {"ASK", ErrorKind::kAsk},
    {"BUSY", ErrorKind::kBusy},
    {"BUSYKEY", ErrorKind::kBusyKey},
    {"CLUSTERDOWN", ErrorKind::kClusterDown},
    {"CROSSSLOT", ErrorKind::kCrossSlot},
    {"IOERR", ErrorKind::kIoError},
    {"LOADING", ErrorKind::kLoading},
    {"MASTERDOWN", ErrorKind::kMasterDown},
    {"MISCONF", ErrorKind::kMisconf},
    {"MOVED", ErrorKind::kMoved},
    {"NOAUTH", ErrorKind::kNoAuth},
    {"NOMASTERLINK", ErrorKind::kNoMasterLink},
    {"NOPERM", ErrorKind::kNoPerm},
    {"NOREPLICAS", ErrorKind::kNoReplicas},
    {"NOSCRIPT", ErrorKind::kNoScript},
    {"OOM", ErrorKind::kOutOfMemory},
    {"READONLY", ErrorKind::kReadOnly},
    {"TRYAGAIN", ErrorKind::kTryAgain},
    {"UNBLOCKED", ErrorKind::kUnblocked},
    {"UNCOMMITTED", ErrorKind::kUncommitted},
    {"WRONGNODE", ErrorKind::kWrongNode},
    {"WRONGPASS", ErrorKind::kWrongPass},
    {"WRONGTYPE", ErrorKind::kWrongType},
};

}  // namespace

ErrorKind KindOfError(std::string_view error) {
  if (error.starts_with('-')) error.remove_prefix(1);
  for (const auto& [words, kind] : kErrorBeginnings) {
    if (!error.starts_with(words)) continue;
    const std::string_view rest = error.substr(words.size());
    if (rest.empty() || rest[0] == ' ' || rest[0] == '\r') return kind;
  }
  return ErrorKind::kOther;
}

bool MayHaveRunOnSomeShards(std::string_view error) {
  constexpr std::string_view kBeginnings[] = {"CLUSTERDOWN The shard at ", "CLUSTERDOWN The index was dropped"};
  return std::ranges::any_of(kBeginnings, [error](std::string_view words) { return error.starts_with(words); });
}

}  // namespace tessera
