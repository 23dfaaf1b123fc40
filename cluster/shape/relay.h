// What a node knows of the plan if it does not query the other nodes itself: the coordinator's last verdict.
//
// The verdict in a request is based on the reports of the coordinator's round before. So it covers the report with
// which this node replied to the request before.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "cluster/shape/messages.h"

namespace tessera::cluster::shape {

uint64_t DigestOf(const std::vector<Place>& places);

class Relay {
 public:
  // `own` is the reply to this request of the coordinator.
  void OnRequest(const Request& request, const Report& own);
  void OnCoordinatorsReport(const Report& report);

  const Verdict& verdict() const { return verdict_; }
  // Whether the verdict may be shown. `done` also requires that nothing has changed here since its reports.
  bool IsCurrent(const Report& own, uint64_t view) const;
  bool Covers(const Report& own) const;
  bool LacksPlaces() const { return verdict_.state != State::kOff && verdict_.places != places_digest_; }
  const Place* FindPlace(const NodeId& id) const;

 private:
  Verdict verdict_;
  std::optional<Report> sent_, covered_;  // this node's last two reports to the coordinator
  std::vector<Place> places_;             // ordered by ID
  uint64_t places_digest_ = 0;
};

}  // namespace tessera::cluster::shape
