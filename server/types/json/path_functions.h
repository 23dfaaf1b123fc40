// The operators and functions of filters, one table entry each.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "server/types/json/document.h"

namespace tessera::json {

// The state of one evaluation of a path that its functions share.
class Work {
 public:
  explicit Work(uint64_t budget);
  ~Work();

  // Returns false once the budget is used up.
  bool Spend(uint64_t units) {
    budget_ -= std::min(budget_, units);
    return budget_ > 0;
  }
  uint64_t budget() const { return budget_; }

  // An invalid pattern matches nothing.
  bool Matches(std::string_view text, const std::string& pattern, bool whole);

 private:
  struct Patterns;
  uint64_t budget_;
  std::unique_ptr<Patterns> patterns_;
};

using Arguments = std::span<const View>;

struct Function {
  enum class Form : uint8_t { kNamed, kComparison, kSum, kProduct };  // the last three stand between two operands
  // How a call treats an operand that selects no value or several.
  enum class Takes : uint8_t {
    kOneEach,        // the result is nothing
    kAnyPair,        // the test passes if it does for any pair of values
    kAnyPairOrNone,  // the same, and it also passes if an operand has no value
    kAllValues,      // of the only operand
    kListEach,       // each operand arrives as an array of its values
  };
  std::string_view name;
  Form form = Form::kNamed;
  Takes takes = Takes::kOneEach;
  size_t operands = 1;  // 0: any number
  // One of these is set. An empty document is the result "nothing".
  bool (*test)(Arguments arguments, Work& work) = nullptr;
  Document (*compute)(Arguments arguments) = nullptr;
  bool takes_pattern = false;  // a regular expression
  bool gives_list = false;     // the elements of the result are the values of the call
};

// An operator precedes those that are a prefix of it.
std::span<const Function> Functions();

}  // namespace tessera::json
