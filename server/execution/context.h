// The input of a command handler: its arguments, the database, the time, the session and the reply. Through `services`
// it reaches the other components, to administer the server, to block, or to account for memory.
#pragma once

#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/args.h"
#include "protocol/number.h"
#include "protocol/reply_writer.h"
#include "server/base/clock.h"
#include "server/clients/session.h"
#include "server/execution/services.h"
#include "server/records/stats.h"
#include "server/rows/command.h"
#include "server/rows/secret_arguments.h"
#include "server/store/keyspace.h"

namespace tessera {

using Argv = std::span<const std::string_view>;

struct KeyWait;
class ParallelReader;
class Trial;

struct CommandContext {
  const CommandRow& row;
  Argv argv;
  Session& session;
  protocol::ReplyWriter& reply;
  store::Keyspace& keyspace;
  Now now;
  Services& services;
  const config::Config& config = services.config;
  Trial* trial = nullptr;  // set if `keyspace` holds copies of keys
  Stats& stats = services.stats;
  ParallelReader* parallel = nullptr;  // set on an I/O thread, where the handler must change nothing

  store::Database& db() { return keyspace.db(session.db); }

  // Reads keys as a client sees them: an expired key is missing. Counts keyspace hits and misses and tells of a miss
  // ("keymiss"). For everything Redis looks up to read, in commands that write as well: the old value of GETSET, the
  // sources of SINTERSTORE. FindUntouched: for TTL, EXISTS and the like, which are no use of the key.
  store::EntryRef Find(std::string_view key);
  store::EntryRef FindUntouched(std::string_view key);
  // The same for OBJECT, which does not tell of misses.
  store::EntryRef FindToInspect(std::string_view key);
  // For keys that will be written: counts and tells nothing.
  store::EntryRef FindForWrite(std::string_view key);

  // What replicas and the AOF get. Nothing said: the command as it came, if it changed the keyspace.
  // Propagate: this instead (several calls: in this order, as one transaction). PropagateNothing: nothing.
  void Propagate(std::initializer_list<std::string_view> command) { PropagateIn(session.db, command); }
  void PropagateIn(int db, std::span<const std::string_view> command);
  void PropagateIn(int db, std::initializer_list<std::string_view> command) {
    PropagateIn(db, std::span(command.begin(), command.size()));
  }
  void PropagateNothing() { propagation = Propagation::kOverridden; }
  // The command as it came even though the keyspace did not change.
  void PropagateAlways() { propagation = Propagation::kForced; }
  // The same, but not to the AOF: it changes no data (PUBLISH).
  void PropagateToReplicas() { propagation = Propagation::kReplicas; }
  // Another command in the same way.
  void PropagateToReplicas(std::span<const std::string_view> command);

  // What would come is not kept any more, because the client is over its output limit and about to be closed. For
  // replies of any length it may ask for; `part` counts them, and not every one is looked at.
  bool ReplyIsLost(int64_t part) const { return part % 1024 == 0 && ReplyIsLost(); }
  bool ReplyIsLost() const;

  // For the save points: what was or will be one change of a key counts as so many, maybe none.
  void CountAs(size_t changes) { stats.dirty += changes - 1; }

  // The argument is a secret: neither SLOWLOG nor MONITOR shows it.
  void HideArgument(size_t index) { secrets.Add(index); }
  SecretArguments secrets;

  // Where Redis and Valkey say the same thing differently.
  void ErrorByMaker(std::string_view redis, std::string_view valkey) {
    reply.Error(session.of_valkey ? valkey : redis);
  }

  // ---- commands that wait for keys; see server/execution/blocked_keys.h
  // Nothing to answer with: the client waits, and the handler runs again when a key has come.
  void BlockOnKeys(const KeyWait& wait);
  // The value of this key changed in place, and somebody may wait for just that (XADD).
  void SignalKey(std::string_view key);

  // How errors in the reply count. Those of commands that this one has run were counted one by one.
  enum class Failure : uint8_t {
    kByReply,  // an error in the reply is new unless others were counted meanwhile
    kNone,
    kNew,
    kCounted,  // the command has failed by an error that was counted
  };
  Failure failure = Failure::kByReply;
  bool is_postponed = false;  // the request is a long one, and will be offered again (offload/offloads.h)

  enum class Propagation { kAsChanged, kOverridden, kForced, kReplicas };
  Propagation propagation = Propagation::kAsChanged;
  int64_t offloaded_us = 0;  // the part of its duration in which other clients were served

  // Whether anybody wants to hear "new". The keyspace's door tells it of keys that did not exist; commands for which
  // Redis deletes the old key and adds another (RENAME, COPY REPLACE, SINTERSTORE ...) tell it of replaced ones too.
  bool TellsOfNewKeys() const;

  // Keyspace events: `event` as Redis names it ("set", "del"), class letter as in notify-keyspace-events ('$', 'g', 'x'
  // ...).
  void Notify(char event_class, std::string_view event, std::string_view key) {
    NotifyIn(session.db, event_class, event, key);
  }
  void NotifyIn(int db, char event_class, std::string_view event, std::string_view key, Argv fields = {});
  // The same of some fields of a hash: every `step`-th of these words.
  void NotifyFields(std::string_view event, std::string_view key, Argv words, size_t step = 1);
};

// Frequent refusals, in Redis's words.
inline constexpr std::string_view kWrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
using protocol::kNotAFloat;
using protocol::kNotAnInteger;
using protocol::kSyntaxError;
inline constexpr std::string_view kNoSuchKey = "ERR no such key";

}  // namespace tessera
