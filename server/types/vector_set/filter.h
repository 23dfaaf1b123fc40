// The FILTER expressions of VSIM, such as `.year >= 1980 and .genre in ["drama", "comedy"]`.
//
//   operands   .field  12.5  "text"  'text'  [1, "a"]  null  true  false  ( expression )
//   operators  from the weakest:  or ||    and &&    == != < <= > >= in    + -    * / %    **    not !
//
// An expression is compiled to postfix order. Neither step recurses, so nesting needs no limit.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "server/types/vector_set/attributes.h"

namespace tessera::vector_set {

class Filter {
 public:
  // `expression` must outlive the filter.
  explicit Filter(std::string_view expression);
  Filter(const Filter&) = delete;
  Filter& operator=(const Filter&) = delete;

  // The rest of the expression from a bad token on, or all of it if the tokens are in a wrong order.
  std::optional<std::string_view> error() const { return error_; }
  // False if the attributes lack a field that the expression names. Requires that there is no error.
  bool Matches(std::string_view attributes);

  struct Operator;

 private:
  struct Step {
    const Operator* operation = nullptr;  // or else the step pushes a field or a constant
    bool is_field = false;                // whose name is operand.text
    Operand operand;
  };

  std::optional<Step> TakeOperand(std::string_view& rest);
  std::optional<std::string_view> Compile(std::string_view expression);

  std::vector<Step> steps_;
  OperandStorage constants_;
  std::vector<Operand> stack_;
  std::optional<std::string_view> error_;
};

}  // namespace tessera::vector_set
