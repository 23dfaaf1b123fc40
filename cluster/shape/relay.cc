#include "cluster/shape/relay.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "cluster/shape/digest.h"

namespace tessera::cluster::shape {
namespace {

// The fields on which `done` depends. Sizes and request rates change all the time, and are left out.
auto DutiesIn(const Report& report) {
  return std::tie(report.name, report.zone, report.host, report.serves, report.replica, report.primary, report.slots,
                  report.synced, report.volunteers, report.accepts_writes, report.draining, report.busy,
                  report.durability, report.sync_eligible, report.in_sync);
}

}  // namespace

uint64_t DigestOf(const std::vector<Place>& places) {
  uint64_t digest = 0;
  for (const Place& place : places)
    digest += DigestOfText(place.host, DigestOfText(place.zone, DigestOfId(place.id)) + 1);
  return digest;
}

void Relay::OnRequest(const Request& request, const Report& own) {
  covered_ = std::exchange(sent_, own);
  if (covered_ && covered_->coordinator != own.coordinator) covered_.reset();
  Declaration merged = request.declaration;
  merged.Merge(own.declaration);
  if (merged != request.declaration || request.verdict.state == State::kOff) {
    covered_.reset();
  } else {
    verdict_ = request.verdict;
  }
}

void Relay::OnCoordinatorsReport(const Report& report) {
  if (report.places.empty()) return;
  places_ = report.places;
  std::ranges::sort(places_, {}, &Place::id);
  places_digest_ = DigestOf(places_);
}

bool Relay::Covers(const Report& own) const {
  return covered_ && sent_->coordinator == own.coordinator && sent_->declaration == own.declaration &&
         (verdict_.state != State::kDone || DutiesIn(*covered_) == DutiesIn(own));
}

bool Relay::IsCurrent(const Report& own, uint64_t view) const {
  return Covers(own) && (verdict_.state != State::kDone || (verdict_.view == view && !LacksPlaces()));
}

const Place* Relay::FindPlace(const NodeId& id) const {
  const auto found = std::ranges::lower_bound(places_, id, {}, &Place::id);
  return found != places_.end() && found->id == id ? &*found : nullptr;
}

}  // namespace tessera::cluster::shape
