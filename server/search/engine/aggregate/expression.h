// The expressions of APPLY and FILTER. The operators, from the loosest to the tightest:
//
//   ||   &&   == !=   < <= > >=   + -   * / %   ^ (from the right)   ! and signs
//
// An operand is a number, inf, NULL, a string in either kind of quotes, @property, $parameter, function(a, b), or an
// expression in parentheses.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/byte_budget.h"
#include "server/search/engine/aggregate/value.h"

namespace tessera::search::aggregate {

struct Function;

// The column that matched_terms() reads.
inline constexpr std::string_view kTermsProperty = "__matched_terms";

class Expression {
 public:
  struct Names {
    std::function<std::optional<size_t>(std::string_view)> column;
    std::function<std::optional<std::string_view>(std::string_view)> parameter;
    // A comparison with a missing value is then false, and no error.
    bool may_be_missing = false;
    // 5/0 is inf, as in Redis 8. Otherwise it is nan, as in Redis Stack.
    bool divides_by_zero = false;
  };

  // Both set `error`, which must be empty, if they fail. The expression stays in the budget, and so does every value
  // that an evaluation makes.
  static Expression Parse(std::string_view text, const Names& names, ByteBudget& budget, std::string& error);
  Value Evaluate(const Row& row, ByteBudget& budget, std::string& error) const;
  // The outermost operation as FT.PROFILE names it, such as "Function upper".
  std::string Description() const;

 private:
  class Parser;
  enum class Operation : uint8_t {
    kConstant,
    kColumn,
    kCall,
    kCase,
    kExists,
    kNot,
    kOr,
    kAnd,
    kEqual,
    kNotEqual,
    kLess,
    kLessOrEqual,
    kGreater,
    kGreaterOrEqual,
    kAdd,
    kSubtract,
    kMultiply,
    kDivide,
    kRemainder,
    kPower,
  };

  Value Compare(const Value& a, const Value& b, std::string& error) const;
  Value Calculate(const Value& a, const Value& b, std::string& error) const;

  Operation operation_ = Operation::kConstant;
  int height_ = 0;
  bool may_be_missing_ = false, divides_by_zero_ = false;
  Value constant_;  // for kColumn, the name
  size_t column_ = 0;
  const Function* function_ = nullptr;
  std::vector<Expression> operands_;
};

}  // namespace tessera::search::aggregate
