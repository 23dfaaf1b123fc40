// The matrix with which REDUCE maps a vector to fewer dimensions. It never changes, and copies share it.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "server/base/copy_on_write.h"

namespace tessera::vector_set {

class Projection {
 public:
  // No projection.
  Projection() = default;
  // `matrix` has one row of `inputs` numbers for each output.
  Projection(size_t inputs, std::vector<float> matrix) : inputs_(inputs), matrix_(std::move(matrix)) {}
  // The matrix that Redis 8.8 creates, so that either server can be the other's replica: the first rows and columns of
  // a Hadamard matrix.
  static Projection Create(size_t inputs, size_t outputs);

  explicit operator bool() const { return inputs_ != 0; }
  size_t inputs() const { return inputs_; }
  std::string_view bytes() const;
  std::vector<float> Apply(std::span<const float> vector) const;

 private:
  size_t inputs_ = 0;
  CopyOnWrite<std::vector<float>> matrix_;
};

}  // namespace tessera::vector_set
