// Commands that go to the owner of one slot, or in parts to the owners of several.
#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>

#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/cluster/routing/redirection.h"
#include "server/config/config.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/patterns.h"
#include "server/proxy/forwarding.h"
#include "server/proxy/one_shard.h"
#include "server/proxy/proxy.h"
#include "server/scripting/scripts.h"

namespace tessera::proxy {
namespace {

// Any shard can refuse a malformed command. But CMS.MERGE looks at its first key before it counts the others.
Part BeginPartFor(const Request& request, int slot) {
  if (slot != kNoKeys) return BeginPart(request, slot);
  return BeginKeylessPart(request,
                          request.argv.size() > 1 ? request.client.proxy().hash_prefixes().SlotOf(request.argv[1]) : 0);
}

// MIGRATE ... KEYS. It is not atomic on one server either: it may fail after some of its keys.
void MigrateSlotBySlot(const Request& request) {
  std::vector<KeyPosition> keys;
  FindRoutedKeys(request.row, request.argv, keys);
  const Splitting splitting = {.step = 1, .head = static_cast<size_t>(keys[0].index)};
  if (!CanSplit(request.argv, splitting)) return RefuseCrossSlot(request);
  request.client.queue().Add(
      PartsOf(request, SplitBySlot(request.client.proxy().hash_prefixes(), request.argv, splitting)),
      [&session = request.client.session()](std::span<Part> parts) {
        if (ReplyIfPartFailed(session, parts)) return;
        const auto moved = std::ranges::find(parts, std::string_view("+OK\r\n"), &Part::reply);
        session.out.Append((moved != parts.end() ? *moved : parts[0]).reply);
      });
}

// Returns kSeveralSlots if the keys are on several shards.
int SlotOfOnlyShard(const Request& request) {
  OneShard shard(request.client.proxy());
  shard.AddKeys(request.row, request.argv);
  return shard.node() != nullptr ? shard.Conclude() : kSeveralSlots;
}

// A slot of the other node that should run the script, also if that needs further shards. Nothing: this node does.
std::optional<int> SlotOfDelegate(const Request& script) {
  const Session& session = script.client.session();
  if (session.tracking != nullptr || session.fieldsets != nullptr) return std::nullopt;
  Proxy& proxy = script.client.proxy();
  if (proxy.services().config.proxy_pipeline_order == config::PipelineOrder::kKeys) return std::nullopt;
  proxy.links().Refresh();
  // A running vote finds the node with more than half of the keys. If there is none, any of them will do.
  int chosen = 0, lead = 0;
  const OutboundLink* node = nullptr;
  for (const RequestKey& key : proxy.spare_keys().Find(script.row, script.argv)) {
    const int slot = proxy.hash_prefixes().SlotOf(key.name);
    if (lead == 0) {
      chosen = slot;
      node = proxy.links().OwnerOf(slot);
    }
    lead += proxy.links().OwnerOf(slot) == node ? 1 : -1;
  }
  const bool is_suitable = lead != 0 && node != nullptr && !node->is_local && node->is_up();
  return is_suitable ? std::optional(chosen) : std::nullopt;
}

// A worker may wait for it, and then read what the client has written before.
bool HandsOff(const CommandRow& row) {
  constexpr uint64_t kOfQueues = kAclList | kAclSet | kAclSortedSet | kAclGeo | kAclStream;
  const bool adds_to_queue = (row.acl & kOfQueues) != 0 && row.has(kDenyOom);
  const bool has_destination = row.keys.size() > 1 && row.has(kWrite);  // as SMOVE and RENAME have
  return adds_to_queue || has_destination || row.has(kPubsub | kEndsTransaction) || row.group == Group::kScripting;
}

[[gnu::noinline]] void ToOwners(const Request& request) {
  if (request.row.is_forwarded_as(Forwarding::kSlotBySlot)) return MigrateSlotBySlot(request);
  Client& client = request.client;
  const AcrossSlots& across = request.row.across;
  if (!cross_slot::IsSupported(request.row)) return RefuseCrossSlot(request);
  const bool is_atomic = client.services().config.proxy_atomic_multi_key || !CanSplit(request.argv, across.splitting);
  if (is_atomic) {
    const int slot = SlotOfOnlyShard(request);
    if (slot == kSeveralSlots) return cross_slot::RunCommand(request);
    Part part = BeginPart(request, slot);
    part.has_several_slots = part.hands_off = true;
    return SendWhole(request, std::move(part));
  }
  const Split split = SplitBySlot(request.client.proxy().hash_prefixes(), request.argv, across.splitting);
  client.queue().Add(PartsOf(request, split), [&session = client.session(), merge = MergeFor(across.merging),
                                               piece_of_key = split.piece_of_key](std::span<Part> parts) {
    if (ReplyIfPartFailed(session, parts)) return;
    if (merge != nullptr) return MergeParts(session, merge, {}, parts);
    InOrderOfKeys({{}, RepliesOf(parts), session.out, session.reply}, piece_of_key);
  });
}

// One call of SCAN. It goes on to the next shard until it has looked at COUNT keys.
struct ScanCall {
  Client& client;
  const CommandRow& row;
  std::vector<std::string> argv;
  size_t own_arguments = argv.size();
  std::string keys = {};
  int64_t key_count = 0;
  int steps_left = 64;  // a shard's slots may be scattered
};

// commands/keys/all_shards.h describes the cursor and the reply.
void ScanNextShard(const std::shared_ptr<ScanCall>& call) {
  const std::vector<std::string_view> argv(call->argv.begin(), call->argv.end());
  const auto slot = static_cast<int>(std::strtoull(call->argv[1].c_str(), nullptr, 10) % cluster::kSlotCount);
  std::vector<Part> parts = {BeginKeylessPart({call->client, call->row, argv}, slot)};
  protocol::AppendCommand(argv, &parts[0].request);
  call->client.queue().Add(std::move(parts), [call](std::span<Part> answered) {
    Session& session = call->client.session();
    const std::vector<std::string_view> reply = protocol::RawElements(answered[0].reply);
    if (reply.size() != 3) return session.out.Append(answered[0].reply);
    for (const std::string_view key : protocol::RawElements(reply[1])) {
      call->keys += key;
      ++call->key_count;
    }
    call->argv[1] = protocol::RawText(reply[0]);
    if (const int64_t left = protocol::RawInteger(reply[2]);
        left > 0 && call->argv[1] != "0" && --call->steps_left > 0) {
      call->argv.resize(call->own_arguments);
      call->argv.insert(call->argv.end(), {"COUNT", std::to_string(left)});
      return ScanNextShard(call);
    }
    session.reply.Array(2);
    session.out.Append(reply[0]);
    session.reply.Array(call->key_count);
    session.out.Append(call->keys);
  });
}

}  // namespace

int CommonSlot(const Request& request, int slot) {
  if (request.row.has(kShowsAnyKey) && cross_slot::PatternsOf(request.row, request.argv)) [[unlikely]]
    return kSeveralSlots;
  for (const RequestKey& key : request.client.proxy().spare_keys().Find(request.row, request.argv)) {
    const int own = request.client.proxy().hash_prefixes().SlotOf(key.name);
    if (slot != kNoKeys && slot != own) return kSeveralSlots;
    slot = own;
  }
  return slot;
}

void RefuseCrossSlot(const Request& request) {
  Client& client = request.client;
  client.Refuse(request.row, ReplyFor(client.services().cluster->core(), {Route::Kind::kCrossSlot}, client.session()));
}

Part BeginPart(const Request& request, int slot) {
  const Session& session = request.client.session();
  Part part = {.slot = slot,
               .writes = request.row.can_write(),
               .has_keys = true,
               .moves_keys = request.row.has(kMovesSlots),
               .muted = session.muted(),
               .hands_off = HandsOff(request.row)};
  if (session.tracking != nullptr) {
    if (!request.row.has(kWrite)) request.client.OnRead();
    if (session.tracking->next_is_exception) AppendDirective(part.request, Directive::kCaching);
  }
  return part;
}

Part BeginKeylessPart(const Request& request, int slot) {
  Part part = BeginPart(request, slot);
  part.has_keys = false;
  part.hands_off &= request.row.has(kEndsTransaction);  // the others run alone
  AppendDirective(part.request, Directive::kOwner, {std::to_string(slot)});
  return part;
}

void SendWhole(const Request& request, Part&& part) {
  protocol::AppendCommand(request.argv, &part.request);
  request.client.queue().Add(std::move(part));
}

Part BeginPartForAnyShard(const Request& request) {
  OutboundLinks& links = request.client.proxy().links();
  links.Refresh();
  return BeginKeylessPart(request, links.AnySlot(request.client.session().id));
}

std::vector<std::string_view> RepliesOf(std::span<const Part> parts) {
  std::vector<std::string_view> replies;
  for (const Part& part : parts) replies.emplace_back(part.reply);
  return replies;
}

void ToOwner(const Request& request) {
  const int slot = CommonSlot(request);
  if (slot == kSeveralSlots) {
    ToOwners(request);
  } else {
    SendWhole(request, BeginPartFor(request, slot));
  }
}

void AppendFieldsets(const Session& session, std::optional<std::string_view> only, std::string& out) {
  AppendDirective(out, Directive::kFieldset);
  if (session.fieldsets == nullptr) return;
  const auto& all = session.fieldsets->by_name;
  for (auto [next, end] = only ? all.equal_range(*only) : std::pair(all.begin(), all.end()); next != end; ++next) {
    std::vector<std::string_view> words = {next->first};
    words.insert(words.end(), next->second.begin(), next->second.end());
    AppendDirective(out, Directive::kFieldset, words);
  }
}

void ToOwnerWithFieldset(const Request& request) {
  Part part = BeginPartFor(request, CommonSlot(request));
  AppendFieldsets(request.client.session(), request.argv[3], part.request);
  SendWhole(request, std::move(part));
}

// A script without declared keys may use any key, and a subscriber may publish to itself.
bool ScriptRunsAlone(Client& client, Argv argv) { return argv[2] == "0" || client.session().subscribed.any(); }

void ToOwnerAsScript(const Request& request) {
  if (Client& client = request.client; client.session().subscribed.any()) {
    client.HoldPushes();
    client.queue().CallWhenEmpty([&client] { client.ReleasePushes(); });
  }
  const std::optional<int> delegate = SlotOfDelegate(request);
  if (!delegate && request.client.proxy().script_history().ExpectsOtherShards(request.argv))
    return cross_slot::RunCommand(request);
  const int common_slot = CommonSlot(request);
  const int slot = delegate.value_or(common_slot == kSeveralSlots ? SlotOfOnlyShard(request) : common_slot);
  if (slot == kSeveralSlots) return cross_slot::RunCommand(request);
  // Without declared keys, any node starts it, and redirects it to the owner of the first key that it uses.
  OutboundLinks& links = request.client.proxy().links();
  if (slot == kNoKeys) links.Refresh();
  Part part = BeginPart(request, slot == kNoKeys ? links.AnySlot(request.client.session().id) : slot);
  part.has_keys = slot != kNoKeys;
  part.has_script = true;
  part.may_delegate = delegate.has_value();
  if (delegate) AppendDirective(part.request, Directive::kDelegate);
  part.has_several_slots = common_slot == kSeveralSlots;
  const Session& session = request.client.session();
  if (session.fieldsets != nullptr) AppendFieldsets(session, std::nullopt, part.request);
  Scripts& scripts = request.client.services().scripts;
  if (request.row.is_forwarded_as(Forwarding::kScriptDigest)) {
    if (scripts.Has(request.argv[1])) AppendDirective(part.request, Directive::kCached);
  } else if (request.row.is_forwarded_as(Forwarding::kScriptCode)) {
    scripts.Remember(request.argv[1]);
  }
  SendWhole(request, std::move(part));
}

Split SplitBySlot(const cluster::HashPrefixes& prefixes, Argv argv, const Splitting& splitting) {
  Split split;
  std::unordered_map<int, uint32_t> piece_of_slot;
  const auto append = [](Argv arguments, std::vector<std::string_view>& piece) {
    piece.insert(piece.end(), arguments.begin(), arguments.end());
  };
  for (size_t key = splitting.head; key < argv.size() - splitting.tail; key += splitting.step) {
    const auto [place, is_new] = piece_of_slot.try_emplace(prefixes.SlotOf(argv[key]), split.pieces.size());
    if (is_new) append(argv.first(splitting.head), split.pieces.emplace_back(place->first, 0).second);
    append(argv.subspan(key, splitting.step), split.pieces[place->second].second);
    split.piece_of_key.push_back(place->second);
  }
  for (auto& [slot, piece] : split.pieces) append(argv.last(splitting.tail), piece);
  return split;
}

std::vector<Part> PartsOf(const Request& request, const Split& split) {
  std::vector<Part> parts;
  for (const auto& [slot, piece] : split.pieces)
    protocol::AppendCommand(piece, &parts.emplace_back(BeginPart(request, slot)).request);
  return parts;
}

bool ReplyIfPartFailed(Session& session, std::span<const Part> parts) {
  const auto has_failed = [](const Part& part) { return protocol::IsRawError(part.reply); };
  // An unknown outcome matters more than a refusal.
  auto failed =
      std::ranges::find_if(parts, [](const Part& part) { return IsErrorOf(part.reply, ErrorKind::kUncommitted); });
  if (failed == parts.end()) failed = std::ranges::find_if(parts, has_failed);
  if (failed == parts.end()) return false;
  const bool partly = failed->writes && !std::ranges::all_of(parts, has_failed);
  session.reply.Error(fmt::format("{}{}", protocol::RawText(failed->reply),
                                  partly ? " (for some slots; it was executed for the others)" : ""));
  return true;
}

void MergeParts(Session& session, Merge merge, Argv argv, std::span<const Part> parts) {
  merge({argv, RepliesOf(parts), session.out, session.reply});
}

void ToFirstShard(const Request& request) {
  Part part = BeginKeylessPart(request, 0);
  part.is_spread = part.writes;
  part.writes |= request.row.is_forwarded_as(Forwarding::kFirstShardOnce);  // a repeated read would skip rows
  SendWhole(request, std::move(part));
}

void ToAnyShard(const Request& request) { SendWhole(request, BeginPartForAnyShard(request)); }

void ScanShards(const Request& request) {
  ScanNextShard(
      std::make_shared<ScanCall>(ScanCall{request.client, request.row, {request.argv.begin(), request.argv.end()}}));
}

}  // namespace tessera::proxy
