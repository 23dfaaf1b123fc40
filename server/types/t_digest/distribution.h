// The estimates of a t-digest that is not empty. They all read one curve of value over rank.
//
// A single observation is a flat step of one rank, so small digests are exact. A heavier centroid is a point at the
// middle of its ranks, and the curve is linear between the points.
#pragma once

#include <vector>

#include "server/types/t_digest/digest.h"

namespace tessera::t_digest {

class Distribution {
 public:
  explicit Distribution(const Digest& digest);

  // `rank` is from 0 to the digest's weight.
  double ValueAt(double rank) const;
  // The weight below `value`, plus half of that equal to it.
  double RankOf(double value) const;
  // The mean of the observations between two ranks.
  double MeanBetween(double low_rank, double high_rank) const;

 private:
  struct Point {
    double rank, value;
  };
  std::vector<Centroid> centroids_;
  std::vector<Point> curve_;  // both coordinates never decrease
};

}  // namespace tessera::t_digest
