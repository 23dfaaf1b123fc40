// The part of a command's definition that says how it behaves where one keyspace spans many slots and nodes: on
// proxy-port, in transactions across shards, and in a copy into a cluster.
//
// A command with keys works without any of this. A command without keys must state its Forwarding; a unit test checks
// that. A subcommand without keys inherits what it does not state.
#pragma once

#include <cstddef>
#include <cstdint>

namespace tessera {

// Where proxy-port runs the command. The entry node is the node that the client is connected to.
enum class Forwarding : uint8_t {
  // ---- on the owners of its keys
  kByKeys,
  kOneSlot,       // its keys must share a slot
  kSlotBySlot,    // it runs once for each slot, and not atomically
  kWithFieldset,  // the owner first gets the client's fieldset
  kScriptCode,
  kScriptDigest,
  kFunction,
  kWatch,
  kExec,

  // ---- on the entry node
  kEntryNode,
  kEndsWatches,  // and the owners forget the client's watches
  kStateless,    // without waiting for the client's earlier requests
  kAnyNode,      // in a transaction, on the shard of the other commands
  kSession,      // in a transaction, also on the shard, because the later commands depend on it
  kNextRequest,  // as kSession, but it concerns only the next request

  // ---- on one shard
  kAnyShard,        // which asks the others if it needs to
  kReadsSettings,   // any shard, after the changes of settings in its transaction
  kFirstShard,      // which keeps the cursors of search
  kFirstShardOnce,  // the same, and it must not be repeated after a failure

  // ---- on all shards or nodes; `merging` joins the replies
  kAllKeys,  // between transactions across shards
  kFlush,
  kAllSlots,  // as a transaction that locks them
  kScan,
  kWaitForWrites,
  kAllShards,
  kAllNodes,
  kPromptNodes,  // it leaves out the nodes that are slow
  kCommandLog,
  kInfo,
  kDebug,

  // ---- on the entry node's script cache, which it shares with the other nodes
  kSharedScript,
  kFlushesScripts,
  kReadsScripts,  // the arguments after the subcommand are digests

  // ---- as CLUSTER APPLY does
  kSharedSetting,
  kSharedOptions,
  kSharedLibrary,

  // ---- nowhere
  kClusterOnly,  // with the error of a standalone server
  kRefused,
  kNoReplication,  // refused, with the advice to use the tools
};

// How the replies of several slots or nodes become one. The proxy's merges.h and statistics.h describe each.
enum class Merging : uint8_t {
  kInOrderOfKeys,
  kAllSucceed,
  kSum,
  kSumOrAnySuccess,
  kMinimum,
  kMaximum,
  kLongest,
  kAnyValue,
  kJoinTexts,
  kJoinAggregates,
  kNewestDenials,
  kLatestSpikes,
  kAllSpikes,
  kSumHistograms,
  kHottestKeys,
  kSumMemory,
};

// How a command splits into one piece for each slot. Each piece repeats the arguments before and after the keys.
struct Splitting {
  size_t step = 0;  // the arguments of each key, itself included; 0: the command does not split
  size_t head = 1, tail = 0;
};

// The part of its values that a command needs when it runs on another node than their owner.
enum class Needs : uint8_t {
  kWholeValues,
  kType,
  kFirstElement,
  kLastElement,
  kFirstElements,  // as many as the second argument says
  kLastElements,
  kPoppedElements,  // LMPOP and the like
  kLastOfSource,
  kMovedElements,
  kMovedMembers,
  kMembers,      // those after the key
  kMovedMember,  // the one after the two keys
  kStreamGroups,
  kSortPatterns,  // the whole values, and the keys that the patterns name
  kFieldsets,     // the whole values, and the client's fieldsets
};

// What a write with several keys becomes when it is repeated for keys of different slots (one_slot_commands.h).
enum class Repetition : uint8_t {
  kResults,  // the new values of its keys
  kForEachKey,
  kSetForEachKey,
  kListMove,
  kSetMove,
};

struct AcrossSlots {
  Forwarding forwarding = Forwarding::kByKeys;
  Merging merging = Merging::kInOrderOfKeys;
  Splitting splitting = {};
  Needs needs = Needs::kWholeValues;
  // The part in `needs` does not give the true reply, so the owners execute the command as well.
  bool owners_reply = false;
  // One piece may fail alone, so the command is first tried as a whole.
  bool is_all_or_nothing = false;
  Repetition repetition = Repetition::kResults;
};

}  // namespace tessera
