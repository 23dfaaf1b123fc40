// A shape is stored as one term of the dictionary, so equal shapes are stored and compared once:
//
//   'g' field | height class | lower edge | box | (count of points, points)*
//
// The height of a shape is below 2 to the power of its class. The terms of a class are ordered by their lower edge, so
// a query reads only the band of each class that can touch its own shape.
#pragma once

#include <functional>
#include <string>

#include "server/base/byte_budget.h"
#include "server/base/slice.h"
#include "server/search/engine/dictionary.h"
#include "server/search/engine/shape.h"

namespace tessera::search {

std::string ShapeTerm(uint16_t field, const Shape& shape);

// Finds the shapes of a field that have a relation to `query`, in steps. The dictionary may change between the steps.
class ShapeScan {
 public:
  ShapeScan(uint16_t field, ShapeRelation relation, const Shape& query, ByteBudget& budget)
      : field_(field), relation_(relation), query_(query), budget_(budget) {}

  // Returns true when the scan has ended.
  bool Step(const Dictionary& dictionary, const Pause& pause, const std::function<void(TermId)>& found);

 private:
  // If the term is outside its band, moves `next_` forward and returns true.
  bool Skips(std::string_view term);

  uint16_t field_;
  ShapeRelation relation_;
  const Shape& query_;
  ByteBudget& budget_;  // fails if a comparison would be too expensive
  std::string next_;
};

}  // namespace tessera::search
