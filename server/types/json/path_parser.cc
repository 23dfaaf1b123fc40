#include <algorithm>
#include <charconv>
#include <utility>

#include "server/base/unicode.h"
#include "server/types/json/limits.h"
#include "server/types/json/path.h"
#include "server/types/json/path_functions.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

bool IsDigit(char byte) { return byte >= '0' && byte <= '9'; }
bool IsLetter(char byte) { return (byte | 0x20) >= 'a' && (byte | 0x20) <= 'z'; }
bool IsSpace(char byte) { return byte == ' ' || byte == '\t' || byte == '\n' || byte == '\r'; }
bool IsNameByte(char byte) {
  return IsLetter(byte) || IsDigit(byte) || (byte & 0x80) != 0 ||
         std::string_view("_-+/%$^:#@~`").find(byte) != std::string_view::npos;
}

// After the first error the parser is at the end of the text, so every loop ends.
class PathParser {
 public:
  PathParser(std::string_view text, Path::Spelling spelling)
      : text_(text), strict_(spelling == Path::Spelling::kStrict), of_valkey_(spelling == Path::Spelling::kValkey) {}

  Query Parse() {
    Query query = ParseQuery();
    if (!strict_) SkipSpace();
    if (at_ < text_.size()) Fail("'.', '..', '['");
    return query;
  }
  Expression ParseProjection() {
    nesting_ = 1;
    projects_ = true;
    Expression expression = ParseArithmetic(Function::Form::kSum);
    SkipSpace();
    if (at_ < text_.size()) Fail("<an operator>");
    return expression;
  }
  size_t stem_steps_max = SIZE_MAX;
  std::string& error() { return error_; }
  bool has_patterns() const { return has_patterns_; }
  size_t stem_bytes() const { return stem_bytes_; }

 private:
  char Peek(size_t ahead = 0) const { return at_ + ahead < text_.size() ? text_[at_ + ahead] : '\0'; }
  void SkipSpace() {
    while (IsSpace(Peek())) ++at_;
  }
  bool Take(std::string_view token) {
    const bool found = text_.substr(at_).starts_with(token);
    if (found) at_ += token.size();
    return found;
  }
  bool TakeAfterSpace(std::string_view token) {
    SkipSpace();
    return Take(token);
  }
  void Expect(std::string_view token) {
    if (!TakeAfterSpace(token)) Fail(std::string("'").append(token).append("'"));
  }
  void Fail(std::string_view expected) {
    const std::string position = std::to_string(at_);
    Stop("Error occurred at position " + position + ", Error at position " + position +
         ": expected one of the following: " + std::string(expected));
  }
  void Stop(std::string error) {
    if (error_.empty()) error_ = std::move(error);
    at_ = text_.size();
  }

  // Counts levels of the syntax tree until the end of a scope.
  class Nesting {
   public:
    explicit Nesting(PathParser& parser) : parser_(parser), before_(parser.nesting_) {}
    ~Nesting() { parser_.nesting_ = before_; }
    bool Deeper() {
      if (++parser_.nesting_ > kPathNestingMax)
        parser_.Stop("Error occurred at position 0, JSONPath nesting too deep (max depth 128)");
      return parser_.error_.empty();
    }

   private:
    PathParser& parser_;
    size_t before_;
  };

  // At `$` or `@`.
  Query ParseQuery() {
    Query query{.relative = text_[at_++] == '@'};
    for (;;) {
      const size_t before_space = at_;
      SkipSpace();
      if ((Peek() != '.' && Peek() != '[') || (nesting_ > 0 && AtMethod())) {
        if (error_.empty()) at_ = before_space;
        return query;
      }
      if (query.segments.empty()) query.segments.reserve(nesting_ == 0 ? 8 : 4);
      Segment& segment = query.segments.emplace_back();
      segment.descends = Take("..");
      if (!segment.descends) Take(".");
      if (Take("[")) {
        do segment.selectors.push_back(ParseSelector());
        while (TakeAfterSpace(","));
        Expect("]");
      } else if (Take("*")) {
        segment.selectors.emplace_back();
      } else {
        segment.selectors = std::vector<Selector>(1);
        segment.selectors[0].type = Selector::Type::kName;
        segment.selectors[0].label = LabelOf(ParseBareName());
      }
      if (nesting_ == 0 && stem_bytes_ == before_space && segment.singular() && query.segments.size() <= stem_steps_max)
        stem_bytes_ = at_;
    }
  }

  bool AtMethod() const {
    size_t length = 1;
    while (IsLetter(Peek(length))) ++length;
    return Peek() == '.' && Peek(length) == '(';
  }

  std::string_view ParseBareName() {
    const size_t begin = at_;
    if (!strict_ && nesting_ == 0) {
      at_ = std::min(text_.find_first_of(".[", at_), text_.size());
      while (at_ > begin && IsSpace(text_[at_ - 1])) --at_;
    } else {
      while (IsNameByte(Peek())) ++at_;
      if (projects_ && text_[at_ - 1] == '~') --at_;
    }
    const std::string_view name = text_.substr(begin, at_ - begin);
    if (name.empty()) Fail("<string>, '*'");
    return name;
  }

  Selector ParseSelector() {
    if (TakeAfterSpace("*")) return {};
    if (Peek() == '"' || Peek() == '\'') return {.type = Selector::Type::kName, .label = LabelOf(ParseString())};
    if (Take("?")) {
      Selector selector{.type = Selector::Type::kFilter, .tests_itself = of_valkey_};
      if (Nesting nesting(*this); nesting.Deeper())
        selector.filter.push_back(AsTest(ParseLogical(Expression::Type::kOr)));
      return selector;
    }
    Selector selector{.type = Selector::Type::kIndex, .start = ParseIndex()};
    if (TakeAfterSpace(":")) {
      selector.type = Selector::Type::kSlice;
      selector.end = ParseIndex();
      if (TakeAfterSpace(":")) selector.step = ParseIndex().value_or(1);
    } else if (!selector.start) {
      Fail("'<string>[,<string>,...]', '<number>', ['start:end:steps'], '*'");
    }
    return selector;
  }

  std::optional<int64_t> ParseIndex() {
    constexpr int64_t kIndexMax = (int64_t{1} << 53) - 1;
    const bool negative = TakeAfterSpace("-");
    if (!negative && !strict_) Take("+");
    if (!negative && !IsDigit(Peek())) return std::nullopt;
    const size_t begin = at_;
    int64_t magnitude = 0;
    for (; IsDigit(Peek()); ++at_) magnitude = std::min(magnitude * 10 + (Peek() - '0'), kIndexMax + 1);
    if (at_ == begin ||
        (strict_ && (magnitude > kIndexMax || (text_[begin] == '0' && (negative || at_ > begin + 1))))) {
      at_ = begin;
      Fail("'<number>'");
    }
    return negative ? -magnitude : magnitude;
  }

  uint32_t ParseCodeUnit() {
    const std::string_view digits = text_.substr(at_, 4);
    uint32_t unit = 0;
    if (std::from_chars(digits.data(), digits.data() + digits.size(), unit, 16).ptr - digits.data() == 4)
      at_ += 4;
    else
      Fail("<four hexadecimal digits>");
    return unit;
  }

  uint32_t ParseCodePoint() {
    const uint32_t unit = ParseCodeUnit();
    if (!IsSurrogate(unit)) return unit;
    const uint32_t second = IsHighSurrogate(unit) && Take("\\u") ? ParseCodeUnit() : 0;
    if (!IsLowSurrogate(second)) Fail("<a surrogate pair>");
    return JoinSurrogates(unit, second);
  }

  // In a regular expression, an unknown escape such as \d stands for itself.
  std::string ParseString(bool is_pattern = false) {
    constexpr std::string_view kLetters = "\\/bfnrt", kBytes = "\\/\b\f\n\r\t";
    const char quote = text_[at_++];
    std::string bytes;
    while (!Take({&quote, 1})) {
      const char byte = Peek(), next = Peek(1);
      if (at_ == text_.size() || (strict_ && static_cast<uint8_t>(byte) < ' ')) {
        Fail("<the closing quote>");
        break;
      }
      ++at_;
      if (byte != '\\' || (is_pattern && next == 'b')) {
        bytes += byte;
      } else if (Take("u")) {
        AppendUtf8(ParseCodePoint(), bytes);
      } else if (next == quote || (!strict_ && (next == '"' || next == '\''))) {
        bytes += text_[at_++];
      } else if (kLetters.find(next) != std::string_view::npos) {
        bytes += kBytes[kLetters.find(text_[at_++])];
      } else {
        if (strict_ && !is_pattern) Fail("<an escape sequence>");
        bytes += byte;
      }
    }
    return bytes;
  }

  static bool IsTest(const Expression& expression) {
    return expression.type >= Expression::Type::kNot ||
           (expression.type == Expression::Type::kCall && expression.function->test != nullptr);
  }
  Expression AsTest(Expression expression) {
    if (strict_ && !IsTest(expression) && expression.type != Expression::Type::kQuery) Fail("<a comparison>");
    return expression;
  }
  Expression AsValue(Expression expression) {
    if (strict_ && IsTest(expression)) Fail("<a value>");
    return expression;
  }

  Expression ParseLogical(Expression::Type type) {
    const bool is_or = type == Expression::Type::kOr;
    const auto operand = [&] { return is_or ? ParseLogical(Expression::Type::kAnd) : ParseComparison(); };
    Expression first = operand();
    if (!TakeAfterSpace(is_or ? "||" : "&&")) return first;
    Expression all{.type = type};
    all.operands.push_back(AsTest(std::move(first)));
    do all.operands.push_back(AsTest(operand()));
    while (TakeAfterSpace(is_or ? "||" : "&&"));
    return all;
  }

  const Function* TakeOperator(Function::Form form) {
    SkipSpace();
    for (const Function& function : Functions())
      if (function.form == form && Take(function.name)) return &function;
    return nullptr;
  }

  Expression Call(const Function* function, Expression left, Expression right) {
    has_patterns_ |= function->takes_pattern;
    Expression call{.type = Expression::Type::kCall, .function = function};
    call.operands.push_back(AsValue(std::move(left)));
    call.operands.push_back(AsValue(std::move(right)));
    return call;
  }

  Expression ParseComparison() {
    if (TakeAfterSpace("!")) {
      Expression negation{.type = Expression::Type::kNot};
      if (Nesting nesting(*this); nesting.Deeper()) negation.operands.push_back(AsTest(ParseComparison()));
      return negation;
    }
    Expression left = ParseArithmetic(Function::Form::kSum);
    const Function* comparison = TakeOperator(Function::Form::kComparison);
    if (comparison == nullptr) return left;
    SkipSpace();
    if (comparison->name == "=~" && (Peek() == '"' || Peek() == '\''))
      return Call(comparison, std::move(left), {.literal = Document::OfQuoted(Quoted(ParseString(true)))});
    return Call(comparison, std::move(left), ParseArithmetic(Function::Form::kSum));
  }

  Expression ParseArithmetic(Function::Form form) {
    const auto operand = [&] {
      return form == Function::Form::kSum ? ParseArithmetic(Function::Form::kProduct) : ParseOperand();
    };
    Expression result = operand();
    Nesting nesting(*this);
    for (const Function* function = nullptr; (function = TakeOperator(form)) != nullptr && nesting.Deeper();)
      result = Call(function, std::move(result), operand());
    return result;
  }

  Expression ParseOperand() {
    Nesting nesting(*this);
    SkipSpace();
    if (Peek() == '+' || (Peek() == '-' && !IsDigit(Peek(1)))) {
      const Function* sign = TakeOperator(Function::Form::kSum);
      return nesting.Deeper() ? Call(sign, {.literal = Document::OfInteger(0)}, ParseOperand()) : Expression();
    }
    Expression operand;
    if (Peek() == '@' || Peek() == '$') {
      operand = {.type = Expression::Type::kQuery, .query = ParseQuery()};
    } else if (Take("(")) {
      if (nesting.Deeper()) operand = ParseLogical(Expression::Type::kOr);
      Expect(")");
    } else if (const Function* function = TakeFunction()) {
      if (nesting.Deeper()) operand = ParseArguments(function, {});
    } else {
      operand.literal = ParseLiteral();
    }
    while (AtMethod() && Take(".") && nesting.Deeper()) {
      const Function* function = TakeFunction();
      if (function == nullptr) Fail("<a function>");
      std::vector<Expression> receiver;
      receiver.push_back(std::move(operand));
      operand = function != nullptr ? ParseArguments(function, std::move(receiver)) : Expression();
    }
    if (!Take("~")) return operand;
    Expression names{.type = Expression::Type::kCall,
                     .function = &*std::ranges::find(Functions(), "keys", &Function::name)};
    names.operands.push_back(std::move(operand));
    return names;
  }

  // Takes the opening parenthesis too.
  const Function* TakeFunction() {
    for (const Function& function : Functions())
      if (function.form == Function::Form::kNamed && Peek(function.name.size()) == '(' && Take(function.name) &&
          Take("("))
        return &function;
    return nullptr;
  }

  Expression ParseArguments(const Function* function, std::vector<Expression> operands) {
    has_patterns_ |= function->takes_pattern;
    if (!TakeAfterSpace(")")) {
      do operands.push_back(ParseArithmetic(Function::Form::kSum));
      while (TakeAfterSpace(","));
      Expect(")");
    }
    for (const Expression& operand : operands) {
      const bool is_query = operand.type == Expression::Type::kQuery;
      const bool is_list = is_query || (operand.function != nullptr && operand.function->gives_list);
      if (strict_ && !projects_ && !function->gives_list &&
          (function->takes == Function::Takes::kAllValues ? !is_list : is_query && !operand.query.singular()))
        Fail("<an argument of the function's type>");
    }
    return {.type = Expression::Type::kCall, .function = function, .operands = std::move(operands)};
  }

  Document ParseLiteral() {
    SkipSpace();
    if (Peek() == '"' || Peek() == '\'') return Document::OfQuoted(Quoted(ParseString()));
    if (Peek() == '[' || Peek() == '{') return ParseStructure();
    if (Peek() == '-' || IsDigit(Peek())) return ParseNumber();
    for (const std::string_view word : {"null", "true", "false"}) {
      const auto same = [&](char given, char lower) { return (strict_ ? given : given | 0x20) == lower; };
      if (std::ranges::equal(text_.substr(at_, word.size()), word, same)) {
        at_ += word.size();
        return Document(View(word));
      }
    }
    Fail("'@', '$', <string>, '<number>', 'true', 'false', 'null'");
    return Document(View("null"));
  }

  Document ParseStructure() {
    const bool is_object = text_[at_++] == '{';
    const std::string_view close = is_object ? "}" : "]";
    Document result = Document::OfEntries(is_object, {});
    Nesting nesting(*this);
    if (!nesting.Deeper() || TakeAfterSpace(close)) return result;
    do {
      const Document first = ParseLiteral();
      if (!is_object) {
        result.Append({&first, 1});
        continue;
      }
      const std::string label = first.view().Text() + ':';
      if (first.view().kind() != Kind::kString || result.view().Find(label)) Fail("<a new member name>");
      Expect(":");
      const Document value = ParseLiteral();
      if (error_.empty()) result.Add(label, value.view());
    } while (TakeAfterSpace(","));
    Expect(close);
    return result;
  }

  Document ParseNumber() {
    const char *const begin = text_.data() + at_, *const end = text_.data() + text_.size();
    double real = 0;
    const std::from_chars_result read = std::from_chars(begin, end, real);
    const std::string_view number(begin, read.ptr), digits = number.substr(number.starts_with('-'));
    const size_t point = digits.find('.');
    const bool misspelled =
        (digits.size() > 1 && digits[0] == '0' && IsDigit(digits[1])) ||
        (point != std::string_view::npos && (point + 1 == digits.size() || !IsDigit(digits[point + 1])));
    if (read.ec != std::errc() || !IsDigit(digits[0]) || (strict_ && misspelled)) {
      Fail("'<number>'");
      return Document::OfInteger(0);
    }
    at_ += number.size();
    uint64_t magnitude = 0;
    const std::from_chars_result whole = std::from_chars(digits.data(), read.ptr, magnitude);
    const WideInteger integer = *begin == '-' ? -WideInteger{magnitude} : WideInteger{magnitude};
    const bool is_integer = whole.ec == std::errc() && whole.ptr == read.ptr && integer >= INT64_MIN;
    return is_integer ? Document::OfInteger(integer) : Document::OfDouble(real);
  }

  const std::string_view text_;
  const bool strict_, of_valkey_;
  size_t at_ = 0, nesting_ = 0, stem_bytes_ = 1;
  bool has_patterns_ = false, projects_ = false;
  std::string error_;
};

bool IsLegacy(std::string_view text) {
  return !text.starts_with('$') || (text.size() > 1 && text[1] != '.' && text[1] != '[' && !IsSpace(text[1]));
}

std::string Rooted(std::string_view legacy) { return std::string(legacy.starts_with('.') ? "$" : "$.").append(legacy); }

}  // namespace

std::string Path::StemOf(std::string_view text, size_t steps_max) {
  const std::string rooted = IsLegacy(text) ? Rooted(text) : std::string(text);
  PathParser parser(rooted, Spelling::kStrict);
  parser.stem_steps_max = steps_max;
  parser.Parse();
  return rooted.substr(0, parser.error().empty() ? parser.stem_bytes() : 1);
}

std::optional<Path> Path::Compile(std::string_view text, std::string& error, Spelling spelling) {
  Path path;
  path.legacy_ = IsLegacy(text);
  if (text == "$" || text == ".") return path;
  if (spelling == Spelling::kStrict && text.size() > kPathBytesMax) {
    error = "ERR the path is longer than 64 KiB";
    return std::nullopt;
  }
  if (!IsUtf8(text)) {
    error = "Couldn't parse as UTF-8 string";
    return std::nullopt;
  }
  const std::string rooted = path.legacy_ ? Rooted(text) : std::string();
  PathParser parser(path.legacy_ ? rooted : text, spelling);
  path.query_ = parser.Parse();
  path.has_patterns_ = parser.has_patterns();
  if (parser.error().empty()) return path;
  error = std::move(parser.error());
  return std::nullopt;
}

std::optional<Path> Path::CompileProjection(std::string_view text, std::string& error) {
  std::optional<Path> path = Compile(text, error);
  const bool looks_legacy = text.starts_with("-$.") || text.starts_with("+$.") || text == "$~";
  if (path && !looks_legacy && (path->legacy_ || !text.ends_with('~'))) return path;
  if (text.find('$') == std::string_view::npos || text.size() > kPathBytesMax || !IsUtf8(text)) return path;
  PathParser parser(text, Spelling::kStrict);
  Expression expression = parser.ParseProjection();
  // A plain path is valid only by the stricter rules of Compile.
  if (!parser.error().empty() || (expression.type != Expression::Type::kCall && !text.starts_with('('))) return path;
  if (!path || looks_legacy) path.emplace().selects_ = false;
  path->projection_.push_back(std::move(expression));
  return path;
}

}  // namespace tessera::json
