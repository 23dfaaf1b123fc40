// The functions of REDUCE, which turn the rows of a group into one value.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "server/search/engine/aggregate/value.h"

namespace tessera::search::aggregate {

// The state of one reducer for one group.
class Accumulator {
 public:
  virtual ~Accumulator() = default;
  // Returns about how many bytes the state has grown by.
  virtual size_t Add(const Row& row) = 0;
  virtual Value Finish() = 0;
};

using Reducer = std::function<std::unique_ptr<Accumulator>()>;

// `column` resolves a property, and sets `error` if it is unknown. The result is usable only if `error` stays empty.
Reducer ParseReducer(std::string_view name, std::span<const std::string> arguments,
                     const std::function<size_t(std::string_view)>& column, uint64_t seed, std::string& error);

}  // namespace tessera::search::aggregate
