#include "server/search/engine/aggregate/expression.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include "protocol/args.h"
#include "protocol/number.h"
#include "server/search/engine/aggregate/functions.h"

namespace tessera::search::aggregate {

class Expression::Parser {
 public:
  Parser(std::string_view text, const Names& names, ByteBudget& budget, std::string& error)
      : text_(text), names_(names), budget_(budget), error_(error) {}

  Expression ParseAll() {
    Expression expression = ParseBinary(0, 0);
    SkipBlanks();
    if (at_ < text_.size()) SyntaxError();
    return expression;
  }

  static std::string_view SignOf(Operation operation) {
    return std::ranges::find(kOperators, operation, &Operator::operation)->sign;
  }

 private:
  // Parsing, evaluating and destroying an expression all recurse.
  static constexpr int kDepthMax = 256;
  static constexpr int kOperandLevel = 7;

  struct Operator {
    std::string_view sign;
    int level;
    Operation operation;
  };
  static constexpr Operator kOperators[] = {
      {"||", 0, Operation::kOr},       {"&&", 1, Operation::kAnd},         {"==", 2, Operation::kEqual},
      {"!=", 2, Operation::kNotEqual}, {"<=", 3, Operation::kLessOrEqual}, {">=", 3, Operation::kGreaterOrEqual},
      {"<", 3, Operation::kLess},      {">", 3, Operation::kGreater},      {"+", 4, Operation::kAdd},
      {"-", 4, Operation::kSubtract},  {"*", 5, Operation::kMultiply},     {"/", 5, Operation::kDivide},
      {"%", 5, Operation::kRemainder}, {"^", 6, Operation::kPower},
  };

  Expression Fail(std::string message) {
    if (error_.empty()) error_ = std::move(message);
    at_ = text_.size();
    return {};
  }
  Expression SyntaxError() {
    return Fail("Syntax error at offset " + std::to_string(at_) + " near '" + std::string(text_.substr(at_, 20)) + "'");
  }

  unsigned char Peek() const { return at_ < text_.size() ? static_cast<unsigned char>(text_[at_]) : 0; }
  void SkipBlanks() {
    while (std::isspace(Peek()) != 0) ++at_;
  }
  bool Take(char sign) {
    SkipBlanks();
    if (Peek() != static_cast<unsigned char>(sign)) return false;
    ++at_;
    return true;
  }
  // A backslash makes the next character a part of the name.
  std::string TakeName() {
    std::string name;
    while (std::isalnum(Peek()) != 0 || Peek() == '_' || Peek() >= 0x80 || (Peek() == '\\' && at_ + 1 < text_.size())) {
      if (Peek() == '\\') ++at_;
      name += text_[at_++];
    }
    return name;
  }

  static Expression Constant(Value value) {
    Expression expression;
    expression.constant_ = std::move(value);
    return expression;
  }
  Expression Combine(Operation operation, std::vector<Expression> operands) {
    Expression expression;
    expression.operation_ = operation;
    expression.divides_by_zero_ = names_.divides_by_zero;
    for (const Expression& operand : operands) expression.height_ = std::max(expression.height_, operand.height_ + 1);
    if (expression.height_ > kDepthMax) return Fail("The expression is nested too deeply");
    expression.operands_ = std::move(operands);
    return expression;
  }
  Expression Combine(Operation operation, Expression a, Expression b) {
    std::vector<Expression> operands;
    operands.push_back(std::move(a));
    operands.push_back(std::move(b));
    return Combine(operation, std::move(operands));
  }

  Expression ParseBinary(int level, int depth) {
    if (depth > kDepthMax) return Fail("The expression is nested too deeply");
    Expression left = ParseOperand(depth);
    for (;;) {
      SkipBlanks();
      const Operator* found = std::find_if(std::begin(kOperators), std::end(kOperators),
                                           [this](const Operator& o) { return text_.substr(at_).starts_with(o.sign); });
      if (found == std::end(kOperators) || found->level < level) return left;
      at_ += found->sign.size();
      Expression right = ParseBinary(found->level + (found->operation == Operation::kPower ? 0 : 1), depth + 1);
      left = Combine(found->operation, std::move(left), std::move(right));
    }
  }

  Expression ParseOperand(int depth) {
    if (!budget_.Take(3 * sizeof(Expression))) return Fail(std::string(budget_.error()));  // with its operator
    if (Take('(')) {
      Expression inner = ParseBinary(0, depth + 1);
      return Take(')') ? std::move(inner) : SyntaxError();
    }
    if (Take('!')) return Combine(Operation::kNot, ParseBinary(kOperandLevel, depth + 1), {});
    if (Take('-')) return ParseSigned(-1, depth);
    if (Take('+')) return ParseSigned(1, depth);
    if (Take('@')) return ParseColumn();
    if (Take('$')) return ParseParameter();
    if (Peek() == '"' || Peek() == '\'') return ParseString();
    if (std::isdigit(Peek()) != 0 || Peek() == '.') return ParseNumber();
    const size_t start = at_;
    const std::string name = TakeName();
    if (!name.empty() && Take('(')) return ParseCall(name, depth);
    if (protocol::EqualsIgnoreCase(name, "inf")) return Constant(Value::Number(INFINITY));
    if (protocol::EqualsIgnoreCase(name, "null")) return Constant(Value::Null());
    at_ = start;
    return name.empty() ? SyntaxError() : Fail("Unknown symbol '" + name + "'");
  }

  Expression ParseSigned(double sign, int depth) {
    return Combine(Operation::kMultiply, Constant(Value::Number(sign)), ParseBinary(kOperandLevel, depth + 1));
  }

  Expression ParseColumn() {
    const std::string name = TakeName();
    if (name.empty()) return SyntaxError();
    const std::optional<size_t> column = names_.column(name);
    if (!column) return Fail("Property `" + name + "` not loaded nor in pipeline");
    return Column(name, *column);
  }

  Expression Column(std::string_view name, size_t column) const {
    Expression expression = Constant(Value::String(std::string(name)));
    expression.may_be_missing_ = names_.may_be_missing;
    expression.operation_ = Operation::kColumn;
    expression.column_ = column;
    return expression;
  }

  Expression ParseParameter() {
    const std::string name = TakeName();
    const std::optional<std::string_view> value = names_.parameter(name);
    if (value && !budget_.Take(value->size())) return Fail(std::string(budget_.error()));
    return value ? Constant(Value::String(std::string(*value))) : Fail("No such parameter `" + name + "`");
  }

  Expression ParseString() {
    const char quote = text_[at_++];
    std::string text;
    while (at_ < text_.size() && text_[at_] != quote) {
      char c = text_[at_++];
      if (c == '\\' && (std::ispunct(Peek()) != 0 || std::isspace(Peek()) != 0)) c = text_[at_++];
      text += c;
    }
    return Take(quote) ? Constant(Value::String(std::move(text))) : SyntaxError();
  }

  Expression ParseNumber() {
    const size_t start = at_;
    while (std::isdigit(Peek()) != 0 || Peek() == '.') ++at_;
    if (Peek() == 'e' || Peek() == 'E') {
      ++at_;
      if (Peek() == '+' || Peek() == '-') ++at_;
      while (std::isdigit(Peek()) != 0) ++at_;
    }
    if (const auto number = protocol::ParseDouble(text_.substr(start, at_ - start)))
      return Constant(Value::Number(*number));
    at_ = start;
    return SyntaxError();
  }

  static std::string ArityOf(const Function& function) {
    if (function.variadic) return fmt::format("at least {}", function.required);
    if (function.required == function.types.size()) return std::to_string(function.required);
    return fmt::format("between {} and {}", function.required, function.types.size());
  }

  Expression ParseCall(const std::string& name, int depth) {
    const Function* function = FindFunction(name);
    if (function == nullptr) return Fail("Unknown function name '" + name + "'");
    std::vector<Expression> arguments;
    if (!Take(')')) {
      arguments.push_back(ParseBinary(0, depth + 1));
      while (Take(',')) arguments.push_back(ParseBinary(0, depth + 1));
      if (!Take(')')) return SyntaxError();
    }
    if (arguments.size() < function->required || (arguments.size() > function->types.size() && !function->variadic))
      return Fail(
          fmt::format("Function '{}' expects {} arguments, but got {}", name, ArityOf(*function), arguments.size()));
    if (function->name == "matched_terms") {
      const std::optional<size_t> column = names_.column(kTermsProperty);
      arguments.push_back(column ? Column(kTermsProperty, *column) : Constant(Value::Null()));
    }
    Operation operation = Operation::kCall;
    if (function->call == nullptr) operation = function->name == "case" ? Operation::kCase : Operation::kExists;
    Expression call = Combine(operation, std::move(arguments));
    call.function_ = function;
    return call;
  }

  std::string_view text_;
  size_t at_ = 0;
  const Names& names_;
  ByteBudget& budget_;
  std::string& error_;
};

Expression Expression::Parse(std::string_view text, const Names& names, ByteBudget& budget, std::string& error) {
  return Parser(text, names, budget, error).ParseAll();
}

std::string Expression::Description() const {
  if (function_ != nullptr) return "Function " + std::string(function_->name);
  if (operation_ == Operation::kConstant) return "Literal " + constant_.ToText().substr(0, 100);
  if (operation_ == Operation::kColumn) return "Property " + constant_.text.substr(0, 100);
  if (operation_ == Operation::kNot) return "Inverted";
  return (operation_ < Operation::kAdd ? "Predicate " : "Operator ") + std::string(Parser::SignOf(operation_));
}

Value Expression::Evaluate(const Row& row, ByteBudget& budget, std::string& error) const {
  if (!error.empty()) return {};
  const auto hold = [&](size_t bytes) {
    if (!budget.Take(bytes) && error.empty()) error = budget.error();
    return error.empty();
  };
  const auto holds = [&](size_t operand) { return operands_[operand].Evaluate(row, budget, error).IsTrue(); };
  const auto is_missing = [](const Value& value) { return value.is(Value::Kind::kMissing); };
  switch (operation_) {
    case Operation::kConstant:
      return hold(constant_.text.size()) ? constant_ : Value();
    case Operation::kColumn:
      if (is_missing(row[column_]) && !may_be_missing_)
        error =
            "Could not find the value for a parameter name, consider using EXISTS if applicable for " + constant_.text;
      return hold(row[column_].text.size()) ? row[column_] : Value();
    case Operation::kExists: {
      const Expression& operand = operands_[0];
      return Value::Number(operand.operation_ == Operation::kColumn ? !row[operand.column_].absent()
                                                                    : !operand.Evaluate(row, budget, error).absent());
    }
    case Operation::kCase:
      return operands_[holds(0) ? 1 : 2].Evaluate(row, budget, error);
    case Operation::kNot:
      return Value::Number(!holds(0));
    case Operation::kOr:
      return Value::Number(holds(0) || holds(1));
    case Operation::kAnd:
      return Value::Number(holds(0) && holds(1));
    case Operation::kCall: {
      std::vector<Value> arguments;
      arguments.reserve(operands_.size());
      for (const Expression& operand : operands_) arguments.push_back(operand.Evaluate(row, budget, error));
      if (std::ranges::any_of(arguments, is_missing)) return {};
      Value result = error.empty() ? CallFunction(*function_, arguments, error) : Value();
      return hold(result.MemoryBytes()) ? std::move(result) : Value();
    }
    default: {
      const Value a = operands_[0].Evaluate(row, budget, error), b = operands_[1].Evaluate(row, budget, error);
      if (!error.empty() || is_missing(a) || is_missing(b)) return {};
      return operation_ < Operation::kAdd ? Compare(a, b, error) : Calculate(a, b, error);
    }
  }
}

// A string that meets a number is converted. If that fails, they are unequal, and have no order.
Value Expression::Compare(const Value& a, const Value& b, std::string& error) const {
  double x = 0, y = 0;
  if (a.absent() || b.absent()) {
    x = !a.absent();
    y = !b.absent();
  } else if (a.kind == b.kind && !a.is(Value::Kind::kNumber)) {
    x = CompareForSorting(a, b);
  } else if (const auto first = a.ToNumber(), second = b.ToNumber(); first && second) {
    x = *first;
    y = *second;
  } else {
    x = NAN;
    if (operation_ != Operation::kEqual && operation_ != Operation::kNotEqual) error = "Error converting string";
  }
  switch (operation_) {
    case Operation::kEqual:
      return Value::Number(x == y);
    case Operation::kNotEqual:
      return Value::Number(x != y);
    case Operation::kLess:
      return Value::Number(x < y);
    case Operation::kLessOrEqual:
      return Value::Number(x <= y);
    case Operation::kGreater:
      return Value::Number(x > y);
    default:
      return Value::Number(x >= y);
  }
}

Value Expression::Calculate(const Value& a, const Value& b, std::string& error) const {
  const std::optional<double> x = a.ToNumber(), y = b.ToNumber();
  if (!x || !y) {
    error = "Invalid numeric value";
    return {};
  }
  switch (operation_) {
    case Operation::kAdd:
      return Value::Number(*x + *y);
    case Operation::kSubtract:
      return Value::Number(*x - *y);
    case Operation::kMultiply:
      return Value::Number(*x * *y);
    case Operation::kDivide:
      return Value::Number(*y == 0 && !divides_by_zero_ ? NAN : *x / *y);
    case Operation::kRemainder:
      return Value::Number(std::fmod(*x, *y));
    default:
      return Value::Number(std::pow(*x, *y));
  }
}

}  // namespace tessera::search::aggregate
