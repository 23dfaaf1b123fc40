// The functions that the rules name (rules.h).
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "server/proxy/client.h"
#include "server/proxy/merges.h"
#include "server/proxy/rules.h"

namespace tessera::proxy {

// ---- by_key.cc: commands for one slot, or for one part of each
inline constexpr int kNoKeys = -1, kSeveralSlots = -2;
// The slot that the command's keys share with `slot`.
int CommonSlot(const Request& request, int slot = kNoKeys);
void RefuseCrossSlot(const Request& request);
// A part with the request's properties, and without its command.
Part BeginPart(const Request& request, int slot);
// The same for a command without keys, which runs on the owner of `slot`.
Part BeginKeylessPart(const Request& request, int slot);
Part BeginPartForAnyShard(const Request& request);
void SendWhole(const Request& request, Part&& part);
struct Split {
  std::vector<std::pair<int, std::vector<std::string_view>>> pieces;  // a slot, and its command
  std::vector<uint32_t> piece_of_key;
};
Split SplitBySlot(const cluster::HashPrefixes& prefixes, Argv argv, const Splitting& splitting);
std::vector<Part> PartsOf(const Request& request, const Split& split);
std::vector<std::string_view> RepliesOf(std::span<const Part> parts);
// Appends directives that replace the forwarded session's fieldsets by those of the client.
void AppendFieldsets(const Session& session, std::optional<std::string_view> only, std::string& out);
bool ReplyIfPartFailed(Session& session, std::span<const Part> parts);
void MergeParts(Session& session, Merge merge, Argv argv, std::span<const Part> parts);

void ToOwner(const Request& request);
void ToOwnerWithFieldset(const Request& request);
bool ScriptRunsAlone(Client& client, Argv argv);
void ToOwnerAsScript(const Request& request);
void ToFirstShard(const Request& request);
void ToAnyShard(const Request& request);
void ScanShards(const Request& request);

// ---- to_all.cc: commands for every shard or node
// Each part goes to a slot of its shard, so that it follows a failover.
std::vector<Part> BeginPartsForShards(const Request& request);
// It waits for each shard's primary.
void ToShards(const Request& request);
// It leaves out the nodes that are down.
void ToNodes(const Request& request);
void ReadCommandLog(const Request& request);
void ReadAllKeys(const Request& request);
void FlushShards(const Request& request);
void WaitForShards(const Request& request);
void InfoOfCluster(const Request& request);
void ForwardDebug(const Request& request);

// ---- settings.cc: changes that all nodes share
// Whether this library is a shared one, and in effect on this node.
bool HasSharedLibrary(Services& services, std::string_view code);
void ShareSetting(const Request& request);
void ShareOptions(const Request& request);
void ShareScript(const Request& request);
void ShareScriptFlush(const Request& request);
void ShareLibrary(const Request& request);

// ---- transactions.cc
// Whether this node refuses commands because of maxmemory.
bool IsFull(Services& services);
// Queues a command of a transaction, unless the memory of its shard is full.
void QueueUnlessFull(const Request& request);
void ForwardWatch(const Request& request);
bool ExecRunsAlone(Client& client);
void ForwardExec(const Request& request);

}  // namespace tessera::proxy
