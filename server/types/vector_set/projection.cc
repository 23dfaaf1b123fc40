#include "server/types/vector_set/projection.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include "server/store/check.h"

namespace tessera::vector_set {

Projection Projection::Create(size_t inputs, size_t outputs) {
  const float entry = 1 / std::sqrt(static_cast<float>(inputs));
  std::vector<float> matrix(inputs * outputs);
  for (size_t row = 0; row < outputs; ++row)
    for (size_t column = 0; column < inputs; ++column)
      matrix[row * inputs + column] = std::popcount(row & column) % 2 == 0 ? entry : -entry;
  return {inputs, std::move(matrix)};
}

std::string_view Projection::bytes() const {
  if (!matrix_) return {};
  return {reinterpret_cast<const char*>(matrix_->data()), matrix_->size() * sizeof(float)};
}

// Each sum is taken in order, which rounds as Redis does. Several rows at once keep the processor busy.
std::vector<float> Projection::Apply(std::span<const float> vector) const {
  STORE_CHECK(inputs_ != 0 && vector.size() == inputs_);
  constexpr size_t kRows = 8;
  std::vector<float> result(matrix_->size() / inputs_);
  for (size_t first = 0; first < result.size(); first += kRows) {
    const float* rows[kRows];
    float sums[kRows] = {};
    for (size_t i = 0; i < kRows; ++i) rows[i] = &(*matrix_)[std::min(first + i, result.size() - 1) * inputs_];
    for (size_t column = 0; column < inputs_; ++column) {
#pragma GCC unroll 8
      for (size_t i = 0; i < kRows; ++i) sums[i] += rows[i][column] * vector[column];
    }
    std::copy_n(sums, std::min(kRows, result.size() - first), &result[first]);
  }
  return result;
}

}  // namespace tessera::vector_set
