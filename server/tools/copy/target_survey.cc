#include <algorithm>

#include "protocol/error_kind.h"
#include "server/tools/copy/rehashing.h"
#include "server/tools/copy/target.h"
#include "server/tools/deployment/writing.h"

namespace tessera::tools {

Error TargetSurvey::Read(const Primaries& primaries) {
  *this = {};
  if (primaries.error) return primaries.error;
  for (const Primary& node : primaries.reached) {
    const std::string name = node.connection->address().Text();
    if (node.info.Has("master_host") && !node.in_cluster() && !node.in_group())
      return {ErrorCode::kTryAgain, name + " is a replica"};
    const Reply reply = node.connection->Call({"COPY-STATE"});
    if (IsTemporary(reply) || IsConnectionFailure(reply) || IsErrorOf(reply.text, ErrorKind::kUncommitted))
      return {ErrorCode::kTryAgain, node.connection->Describe(reply)};
    if (reply.elements.size() < 5)
      return "the target must be the data port of a Tessera that knows COPY-STATE: " + node.connection->Describe(reply);
    // The primaries are sorted by epoch, so the last claim to a slot counts.
    const SlotSet slots = copy::DecodeSlots(reply.elements[2].text).value_or(SlotSet());
    for (SlotSet& earlier : owned) earlier &= ~slots;
    owned.push_back(slots);
    modes.push_back(reply.elements[0].text);
    records.push_back(Positions::Decode(reply.elements[1].text).value_or(Positions()));
    stamps.Assign(records.back().Within(slots));
    databases = static_cast<int>(reply.elements[3].integer);
    evicted_keys += reply.elements[4].integer;
    if (reply.elements.size() > 5)
      batch_bytes_max = std::min(batch_bytes_max, static_cast<size_t>(reply.elements[5].integer));
  }
  if (stamps.slots().all()) return {};
  return {ErrorCode::kTryAgain, WhyNotServed(primaries, stamps.slots())};
}

Stamp TargetSurvey::LastStamp() const {
  Stamp last;
  for (const auto& [text, slots] : stamps.groups())
    if (Stamp stamp = Stamp::Decode(text); std::pair(stamp.run, stamp.serial) > std::pair(last.run, last.serial))
      last = std::move(stamp);
  return last;
}

Positions PositionsOfSource(const Positions& stamps, size_t source) {
  Positions positions;
  for (const auto& [text, slots] : stamps.groups()) {
    const std::vector<std::string> all = Stamp::Decode(text).SplitPosition();
    positions.Assign(slots, source < all.size() ? all[source] : kBusyPosition);
  }
  const auto& groups = positions.groups();
  if (std::ranges::none_of(groups, [](const auto& group) { return IsNested(group.first); })) return positions;
  // A slot of the source has reached a position only if the whole target has.
  Positions agreed = Unnested(positions.slots().all() ? groups.begin()->first : kBusyPosition);
  for (const auto& [text, slots] : groups) agreed.Assign(~agreed.SameAs(Unnested(text)), kBusyPosition);
  return agreed;
}

bool TargetSurvey::HasMode(std::string_view prefix) const {
  return std::ranges::any_of(modes, [&](const std::string& mode) { return mode.starts_with(prefix); });
}

}  // namespace tessera::tools
