#include "cluster/slots/slot_migrations.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster {
namespace {

constexpr Millis kClaimWithinMsMax = 1000;
constexpr int kClockDriftDivisor = 16;
constexpr Millis kClaimSpreadMs = 500;
constexpr Millis kSlowClaimMsMax = 10'000;

}  // namespace

Millis ClaimWithinMs(const Options& options) { return std::min(kClaimWithinMsMax, options.node_timeout_ms); }

Decisions SlotMigrations::PingVoters(Millis since_ms) const {
  Decisions out;
  for (const NodeView* node : view_.nodes.all())
    if (node != &view_.me() && Votes(*node) && node->answered_ms < since_ms) out.Add(decide::Ping{node});
  return out;
}

Decisions SlotMigrations::Advance(bool has_rival) {
  Decisions out = CheckReleases();
  if (claiming()) out.Append(CheckClaim(has_rival));
  return out;
}

// ---- the source ----

void SlotMigrations::Release(const SlotSet& slots, const NodeView& target) {
  releases_.push_back({.target = target.id, .slots = slots, .released_ms = view_.now});
}

SlotSet SlotMigrations::Released() const {
  SlotSet slots;
  for (const Releasing& release : releases_) slots |= release.slots;
  return slots;
}

bool SlotMigrations::IsReleasedTo(Slot slot, const NodeId& target) const {
  return std::ranges::any_of(
      releases_, [&](const Releasing& release) { return release.target == target && release.slots.test(slot); });
}

// Without this wait, no slot could move to a node whose disk takes longer than the claim may.
bool SlotMigrations::IsSavingClaim(const Releasing& release) const {
  const NodeView* target = view_.nodes.Find(release.target);
  return target != nullptr && target->copy.saving && !target->gone && !target->is(kPfail | kFail) &&
         view_.now - release.released_ms < kSlowClaimMsMax;
}

bool SlotMigrations::HasExpired(Releasing& release, Decisions& out) const {
  const Millis limit = ClaimWithinMs(view_.options);
  const Millis expires_ms = release.released_ms + limit + limit / kClockDriftDivisor + 1;
  if (view_.now < expires_ms || IsSavingClaim(release)) return false;
  if (!lease_.MajorityAnsweredSince(expires_ms)) {
    out.Append(PingVoters(expires_ms));
    return false;
  }
  if (release.answered_ms == 0) release.answered_ms = view_.now;
  return view_.now - release.answered_ms >= kClaimSpreadMs;
}

// All releases end together, because each of them promises to keep the epoch.
Decisions SlotMigrations::CheckReleases() {
  const NodeView& me = view_.me();
  std::erase_if(releases_,
                [&](const Releasing& release) { return !IsPrimary(me) || (release.slots & me.slots).none(); });
  Decisions out;
  const auto has_expired = [&](Releasing& release) { return HasExpired(release, out); };
  if (releases_.empty() || !std::ranges::all_of(releases_, has_expired)) return out;
  for (const Releasing& release : std::exchange(releases_, {})) {
    const NodeView* target = view_.nodes.Find(release.target);
    out.Add(Warning("{} did not take the {} slots it was given: they stay here",
                    target != nullptr ? NodeName(*target) : release.target.str(), (release.slots & me.slots).count()));
  }
  out.Append({decide::Recheck::kRouting, decide::RaiseConfigEpoch{2}});
  return out;
}

// ---- the target ----

Decisions SlotMigrations::Claim(const SlotSet& slots, const NodeView& source) {
  claimed_ = slots;
  claimed_from_ = source.id;
  claimed_ms_ = view_.now;
  return {decide::Take(slots), Notice("Took {} slots from {} with all their keys", slots.count(), NodeName(source)),
          decide::RaiseConfigEpoch{1}, decide::Recheck::kState};
}

bool SlotMigrations::SourceKnowsClaim(Decisions& out) const {
  const NodeView* source = view_.nodes.Find(claimed_from_);
  if (source == nullptr || source->answered_ms >= claimed_ms_) return true;
  if (!Failed(*source))
    out.Add(decide::Ping{source});
  else if (!lease_.MajorityAnsweredSince(source->fail_since_ms))
    out.Append(PingVoters(source->fail_since_ms));
  else
    return view_.now - source->fail_since_ms >= kClaimSpreadMs;
  return false;
}

Decisions SlotMigrations::CheckClaim(bool has_rival) {
  if (IsPrimary(view_.me()) && (claimed_ & view_.me().slots).any()) {
    // Only the answers to pings with the claim count.
    claimed_ms_ = std::max(claimed_ms_, view_.replication.withheld_ms + 1);
    if (claimed_ms_ > view_.now) return {};
    if (!lease_.MajorityAnsweredSince(claimed_ms_)) return PingVoters(claimed_ms_);
    if (Decisions out; !SourceKnowsClaim(out) || has_rival) return out;
  }
  claimed_.reset();
  claimed_ms_ = 0;
  return {decide::Recheck::kRouting};
}

}  // namespace tessera::cluster
