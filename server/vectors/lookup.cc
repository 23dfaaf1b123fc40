#include "server/vectors/lookup.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace tessera::vectors {

Lookup::Lookup(const Index& index, std::string_view query, Nearest nearest, const QueryOptions& options)
    : Lookup(index, query, Search{.k = nearest.k, .ef = std::max(nearest.k, options.ef)}, options) {}

Lookup::Lookup(const Index& index, std::string_view query, Within within, const QueryOptions& options)
    : Lookup(index, query,
             Search{.radius = within.radius,
                    .ef = std::max<size_t>(options.ef, 1),
                    .reach = std::max(within.radius, within.radius + std::abs(within.radius) * options.epsilon)},
             options) {}

Lookup::Lookup(const Index& index, std::string_view query, Search search, const QueryOptions& options)
    : graph_(index.graph_),
      labels_(index.labels_),
      has_shared_labels_(!index.further_slots_.empty()),
      point_(index.space().ToPoint(query)),
      search_(std::move(search)) {
  search_.exact = options.exact;
  search_.distances_between_polls = options.distances_between_pauses;
  if (!options.accepts && index.retired() == 0) return;
  search_.accepts = [this, accepts = options.accepts](Slot slot) {
    return labels_[slot] != Labels::kRetired && (!accepts || accepts(labels_[slot]));
  };
}

bool Lookup::Step(const Pause& pause) {
  if (graph_.size() == 0 || search_.k == 0) return true;
  search_.expired = std::cref(pause);
  for (;;) {
    if (!walk_) walk_.emplace(graph_, point_.data(), search_);
    if (!walked_) {
      if (!stopped_ && !walk_->Continue(search_)) return false;
      walked_ = true;
      found_ = walk_->TakeKept();
      found_full_width_ = found_.size() >= search_.ef;
    }
    if (!Rank(pause)) return false;
    if (stopped_ || !found_full_width_ || search_.k == SIZE_MAX || matches_.size() == search_.k) return true;

    // Labels with several vectors have taken several places each, so the search is repeated for more.
    search_.ef *= 2;
    walk_.reset();
    walked_ = false;
    seen_.clear();
    matches_.clear();
  }
}

bool Lookup::Rank(const Pause& pause) {
  const auto farther = [](const Match& a, const Match& b) { return b < a; };
  for (size_t done = 1; !found_.empty() || (!measured_.empty() && matches_.size() < search_.k); ++done) {
    if (!found_.empty()) {
      if (const double distance = walk_->ExactDistance(found_.back()); distance <= search_.radius) {
        measured_.push_back({labels_[found_.back().slot], distance});
        std::push_heap(measured_.begin(), measured_.end(), farther);
      }
      found_.pop_back();
    } else {
      std::pop_heap(measured_.begin(), measured_.end(), farther);
      if (!has_shared_labels_ || seen_.insert(measured_.back().label).second) matches_.push_back(measured_.back());
      measured_.pop_back();
    }
    if (done % search_.distances_between_polls == 0 && pause()) return false;
  }
  return true;
}

}  // namespace tessera::vectors
