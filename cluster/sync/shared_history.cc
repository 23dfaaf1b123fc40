#include "cluster/sync/shared_history.h"

#include <fmt/format.h>

#include <limits>
#include <utility>

#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

constexpr ReplicationOffset kOpenEnd = std::numeric_limits<ReplicationOffset>::max();

}  // namespace

bool SharedHistory::OnFollows(const NodeId& replica) { return std::exchange(ends_[replica], kOpenEnd) != kOpenEnd; }

void SharedHistory::PartAt(const NodeId& replica, ReplicationOffset offset) {
  if (EndFor(replica) > offset) ends_[replica] = offset;
}

ReplicationOffset SharedHistory::EndFor(const NodeId& replica) const {
  const auto found = ends_.find(replica);
  return found != ends_.end() ? found->second : 0;
}

void SharedHistory::AppendVariables(std::string& text) const {
  for (const auto& [id, end] : ends_)
    text += fmt::format(" sharedHistory {}={}", id.view(), end == kOpenEnd ? "all" : std::to_string(end));
  if (branched_at_) text += fmt::format(" historyIncarnation {}", *branched_at_);
}

bool SharedHistory::ParseVariable(std::string_view name, std::string_view value) {
  if (name == "historyIncarnation") return ParseNumber(value, branched_at_.emplace());
  if (name != "sharedHistory") return true;
  const std::string_view id = value.substr(0, value.find('='));
  if (!NodeId::IsValid(id) || id.size() == value.size()) return false;
  const std::string_view end_text = value.substr(id.size() + 1);
  ReplicationOffset end = kOpenEnd;
  if (end_text != "all" && (!ParseNumber(end_text, end) || end < 0)) return false;
  ends_[NodeId(id)] = end;
  return true;
}

bool FollowedHistory::Observe(uint64_t incarnation, Millis now, Millis last_io_ms) {
  if (std::exchange(latest_, incarnation) != incarnation) latest_since_ms_ = now;
  return last_io_ms > latest_since_ms_ && std::exchange(followed_, incarnation) != incarnation;
}

void FollowedHistory::AppendVariables(std::string& text) const {
  if (followed_) text += fmt::format(" followedIncarnation {}", *followed_);
}

bool FollowedHistory::ParseVariable(std::string_view name, std::string_view value) {
  return name != "followedIncarnation" || ParseNumber(value, followed_.emplace());
}

}  // namespace tessera::cluster
