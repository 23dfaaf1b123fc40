// Turns JSON text into a Document, with simdjson. A parser keeps its buffers between small texts.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/types/json/document.h"
#include "server/types/json/floats.h"
#include "server/types/json/limits.h"

namespace tessera::json {

class Parser {
 public:
  Parser();
  ~Parser();

  // Of members with the same name, the first gives the place and the last the value. An integer beyond 64 bits becomes
  // a double. With `float_type`, arrays of numbers that include a fraction are rounded to that type.
  std::optional<Document> Parse(std::string_view text, size_t depth_max = kDepthMax,
                                const FloatType* float_type = nullptr);

  // These describe the last call.
  const std::string& error() const { return error_; }
  size_t depth() const { return depth_; }

 private:
  class Builder;
  std::unique_ptr<Builder> builder_;
  std::string error_;
  size_t depth_ = 0;
};

}  // namespace tessera::json
