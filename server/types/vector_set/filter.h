// The FILTER expressions of VSIM, such as `.year >= 1980 and .genre in ["drama", "comedy"]`.
//
//   operands   .field  12.5  "text"  'text'  [1, "a"]  null  true  false  ( expression )
//   operators  from the weakest:  or ||    and &&    == != < <= > >= in    + -    * / %    **    not !
//
// An expression is compiled to postfix order. Neither step recurses, so nesting needs no limit.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "server/types/vector_set/attributes.h"

namespace tessera::vector_set {

class Filter {
 public:
  // `expression` must outlive the filter. `steps_max` limits the work beyond what ordinary filters need for each
  // element.
  Filter(std::string_view expression, uint64_t steps_max);
  Filter(const Filter&) = delete;
  Filter& operator=(const Filter&) = delete;

  // The rest of the expression from a bad token on, or all of it if the tokens are in a wrong order.
  std::optional<std::string_view> error() const { return error_; }
  // False if the attributes lack a field that the expression names. Requires that there is no error.
  bool Matches(std::string_view attributes);
  // The work has reached its limit, and nothing matches any more.
  bool exhausted() const { return steps_left_ == 0; }

  struct Operator;

 private:
  struct Step {
    const Operator* operation = nullptr;  // or else the step pushes a field or a constant
    std::optional<size_t> field;          // its position in fields_
    Operand operand;
  };

  std::optional<Step> TakeOperand(std::string_view& rest);
  std::optional<std::string_view> Compile(std::string_view expression);

  bool Spend(uint64_t steps);

  std::vector<Step> steps_;
  std::map<std::string_view, size_t> fields_;
  std::vector<std::optional<Operand>> values_;  // of the fields, so that each is read once
  uint64_t steps_left_;
  OperandStorage constants_;
  std::vector<Operand> stack_;
  std::optional<std::string_view> error_;
};

}  // namespace tessera::vector_set
