#include "server/cluster/shards/wire.h"

#include <algorithm>
#include <cstring>
#include <type_traits>

#include "protocol/number.h"

namespace tessera::shards {
namespace {

using cluster::coverage::Scope;

constexpr std::string_view kScopeNames[] = {"STABLE", "MIGRATING", "IMPORTING"};
constexpr std::string_view kAtOnce = "AT-ONCE", kUnpaused = "UNPAUSED";
// An item of a list is this byte, then its length in eight little-endian bytes, then its text.
constexpr char kItemMark = 3;

std::string EncodeList(const std::vector<std::string>& items) {
  std::string bytes;
  for (const std::string& item : items) {
    const uint64_t length = item.size();
    bytes.append(1, kItemMark).append(reinterpret_cast<const char*>(&length), sizeof length).append(item);
  }
  return bytes;
}

std::optional<std::vector<std::string>> DecodeList(std::string_view bytes) {
  std::vector<std::string> items;
  for (uint64_t length = 0; !bytes.empty(); bytes.remove_prefix(length)) {
    if (bytes.size() < 1 + sizeof length || bytes[0] != kItemMark) return std::nullopt;
    std::memcpy(&length, bytes.data() + 1, sizeof length);
    bytes.remove_prefix(1 + sizeof length);
    if (length > bytes.size()) return std::nullopt;
    items.emplace_back(bytes.substr(0, length));
  }
  return items;
}

std::string EncodeImports(const Scope& scope) {
  if (scope.kind != Scope::Kind::kImporting) return {};
  return EncodeList({EncodeSlots(scope.slots), scope.source.str(), std::to_string(scope.source_epoch)});
}

std::optional<Scope> DecodeImports(std::string_view bytes) {
  const auto items = DecodeList(bytes);
  if (!items || items->size() != 3 || !cluster::NodeId::IsValid((*items)[1])) return std::nullopt;
  return Scope{Scope::Kind::kImporting, DecodeSlots((*items)[0]), cluster::NodeId((*items)[1]),
               protocol::ParseUint64((*items)[2]).value_or(0)};
}

}  // namespace

void Envelope::AppendTo(std::vector<std::string>& command) const {
  command.emplace_back(kScopeNames[static_cast<size_t>(scope.kind)]);
  command.push_back(unpaused ? std::string(kUnpaused) : EncodeImports(scope));
  command.push_back(EncodeList(patterns));
  command.emplace_back(at_once ? kAtOnce : "SLICED");
}

std::optional<Envelope> Envelope::Parse(std::span<const std::string_view> arguments) {
  if (arguments.size() < kArguments) return std::nullopt;
  const std::string_view* name = std::ranges::find(kScopeNames, arguments[0]);
  if (name == std::end(kScopeNames)) return std::nullopt;
  const auto kind = static_cast<Scope::Kind>(name - kScopeNames);
  const std::optional<Scope> scope = kind == Scope::Kind::kImporting ? DecodeImports(arguments[1]) : Scope{kind};
  auto patterns = DecodeList(arguments[2]);
  if (!scope || !patterns) return std::nullopt;
  return Envelope{*scope, std::move(*patterns), arguments[3] == kAtOnce, arguments[1] == kUnpaused};
}

void WriteClaim(protocol::ReplyWriter& reply, const cluster::coverage::Claim& claim) {
  reply.Bulk(claim.slots.none() ? "" : EncodeSlots(claim.slots));
  std::vector<std::string> targets;
  for (const cluster::coverage::Request& request : claim.imports)
    targets.insert(targets.end(), {request.node.str(), EncodeImports(request.scope)});
  reply.Bulk(EncodeList(targets));
}

std::optional<cluster::coverage::Claim> ParseClaim(std::span<const protocol::Reply> elements) {
  if (elements.size() < kClaimElements) return std::nullopt;
  cluster::coverage::Claim claim = {.slots = DecodeSlots(elements[0].text)};
  const auto targets = DecodeList(elements[1].text);
  if (!targets) return std::nullopt;
  for (size_t i = 0; i + 1 < targets->size(); i += 2) {
    const std::optional<Scope> scope = DecodeImports((*targets)[i + 1]);
    if (!scope || !cluster::NodeId::IsValid((*targets)[i])) return std::nullopt;
    claim.imports.push_back({cluster::NodeId((*targets)[i]), *scope});
  }
  return claim;
}

static_assert(std::is_trivially_copyable_v<cluster::SlotSet> && sizeof(cluster::SlotSet) == cluster::kSlotCount / 8);

std::string EncodeSlots(const cluster::SlotSet& slots) { return {reinterpret_cast<const char*>(&slots), sizeof slots}; }

cluster::SlotSet DecodeSlots(std::string_view bytes) {
  cluster::SlotSet slots;
  if (bytes.size() == sizeof slots) std::memcpy(static_cast<void*>(&slots), bytes.data(), sizeof slots);
  return slots;
}

}  // namespace tessera::shards
