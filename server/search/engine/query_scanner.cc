#include "server/search/engine/query_scanner.h"

#include <algorithm>

#include <cctype>
#include "protocol/args.h"
#include "protocol/number.h"
#include "server/search/engine/text.h"

namespace tessera::search {

bool QueryScanner::AtWord() const {
  if (Peek() != '\\') return IsWordByte(Peek());
  return rest().size() > 1 && std::isalnum(static_cast<unsigned char>(rest()[1])) == 0;
}

bool QueryScanner::AtQuote() const {
  const char quote = Peek();
  if (quote != '"' && (quote != '\'' || options_.dialect == 1)) return false;
  for (size_t i = offset_ + 1; i < text_.size(); i += text_[i] == '\\' ? 2 : 1)
    if (text_[i] == quote) return true;
  return false;
}

void QueryScanner::SkipSpaces() {
  while (IsSpace(Peek())) ++offset_;
}

void QueryScanner::SkipSeparators() {
  constexpr std::string_view kMeaningful = "\"$%()*-:;@[]{|}~";
  while (!AtEnd() && !AtWord() && !AtQuote() && kMeaningful.find(Peek()) == std::string_view::npos &&
         !rest().starts_with("=>"))
    ++offset_;
}

bool QueryScanner::Take(std::string_view token) {
  if (!rest().starts_with(token)) return false;
  offset_ += token.size();
  return true;
}

bool QueryScanner::TakeKeyword(std::string_view word) {
  SkipSpaces();
  const size_t start = offset_;
  if (protocol::EqualsIgnoreCase(Word(), word)) return true;
  offset_ = start;
  return false;
}

void QueryScanner::Expect(std::string_view token) {
  SkipSpaces();
  if (!Take(token)) FailHere();
}

std::string QueryScanner::Word() {
  std::string word;
  while (AtWord()) {
    if (Peek() == '\\') ++offset_;
    word += text_[offset_++];
  }
  return word;
}

std::string QueryScanner::Parameter() {
  if (options_.dialect == 1 || !AtWord()) FailHere();
  const std::string& name = last_parameter_ = Word();
  const auto found = options_.parameters.find(name);
  if (found == options_.parameters.end())
    Fail("No such parameter `" + name + "`");
  else if (Hold(found->second.size()))
    return found->second;
  return {};
}

std::string QueryScanner::WordOrParameter() { return Take("$") ? Unescape(Parameter()) : Word(); }

std::string_view QueryScanner::Quoted() {
  const char quote = text_[offset_++];
  const std::string_view inside = Until({&quote, 1});
  ++offset_;
  return inside;
}

std::string_view QueryScanner::Until(std::string_view stops) {
  const size_t start = std::min(offset_, text_.size());
  while (!AtEnd() && stops.find(Peek()) == std::string_view::npos) offset_ += Peek() == '\\' ? 2 : 1;
  offset_ = std::min(offset_, text_.size());
  return text_.substr(start, offset_ - start);
}

std::string QueryScanner::Value() {
  while (IsSpace(Peek()) || Peek() == ',') ++offset_;
  if (AtQuote()) return Unescape(Quoted());
  std::string value = Take("(") ? "(" : "";
  SkipSpaces();
  const bool negated = Take("-$");
  if (negated || Take("+$") || Take("$")) {
    std::string given = Parameter();
    if (negated) given = given.starts_with('-') ? given.substr(1) : "-" + given.substr(given.starts_with('+') ? 1 : 0);
    return value + given;
  }
  value += Unescape(Until(" \t\r\n,;()[]{}|"));
  if (value.empty()) FailHere();
  return value;
}

std::string QueryScanner::Number() {
  last_parameter_.clear();
  SkipSpaces();
  Take("..");
  if (Take("+ ")) SkipSpaces();
  const size_t start = offset_;
  std::string value = Value();
  // Programs write [0..inf], because Redis skips the dots.
  if (const size_t dots = value.find(".."); dots != std::string::npos && last_parameter_.empty()) {
    value.resize(dots);
    offset_ = std::min(offset_, text_.find("..", start));
  }
  if (!ok() || protocol::ParseDouble(std::string_view(value).substr(value.starts_with('(') ? 1 : 0))) return value;
  offset_ = start;
  last_parameter_.empty() ? FailHere()
                          : Fail("Invalid numeric value (" + value + ") for parameter `" + last_parameter_ + "`");
  return value;
}

bool QueryScanner::Hold(size_t bytes) {
  if (!options_.budget->Take(bytes, kRequestCopies)) Fail(std::string(options_.budget->error()));
  return ok();
}

void QueryScanner::Fail(std::string message) {
  if (ok()) error_ = std::move(message);
}

void QueryScanner::FailHere(std::string_view problem) {
  if (!ok()) return;
  // Names the word at this position, or else the one before it.
  constexpr size_t kShownMax = 64;
  size_t begin = std::min(offset_, text_.size());
  if (!AtWord())
    while (begin > 0 && !IsWordByte(text_[begin - 1])) --begin;
  size_t end = begin;
  while (begin > 0 && IsWordByte(text_[begin - 1])) --begin;
  while (end < text_.size() && IsWordByte(text_[end])) ++end;
  Fail(std::string(problem) + " at offset " + std::to_string(offset_) + " near " +
       std::string(text_.substr(begin, std::min(end - begin, kShownMax))));
}

std::string Unescape(std::string_view text) {
  std::string plain;
  for (size_t i = 0; i < text.size(); ++i) {
    const char next = i + 1 < text.size() ? text[i + 1] : '\0';
    const bool escapes = text[i] == '\\' && (IsSpace(next) || std::ispunct(static_cast<unsigned char>(next)) != 0);
    plain += text[escapes ? ++i : i];
  }
  return plain;
}

}  // namespace tessera::search
