// The characters of a query string, with the position that the parser has reached and the first error.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/search/engine/query.h"

namespace tessera::search {

class QueryScanner {
 public:
  QueryScanner(std::string_view text, const QueryOptions& options) : text_(text), options_(options) {}

  size_t offset() const { return offset_; }
  void Rewind(size_t offset) { offset_ = offset; }
  // After an error the text is at its end, so that every loop stops.
  bool AtEnd() const { return !ok() || offset_ >= text_.size(); }
  std::string_view rest() const { return AtEnd() ? std::string_view() : text_.substr(offset_); }
  char Peek() const { return AtEnd() ? '\0' : text_[offset_]; }
  bool AtWord() const;
  bool AtQuote() const;  // one that is closed later

  void SkipSpaces();
  // Skips spaces and the punctuation that has no meaning in a query.
  void SkipSeparators();
  bool Take(std::string_view token);
  // These skip spaces first.
  bool TakeKeyword(std::string_view word);
  void Expect(std::string_view token);

  // The results of these have no escapes left, and may be empty.
  std::string Word();
  std::string WordOrParameter();
  // The value as it was given, for the name after a $.
  std::string Parameter();
  const std::string& last_parameter() const { return last_parameter_; }
  // The text between two quotes, with its escapes.
  std::string_view Quoted();
  // The text up to the first of `stops` that is not escaped, with its escapes.
  std::string_view Until(std::string_view stops);
  // An argument within brackets or braces. A parameter is replaced by its value, after any ( or sign.
  std::string Value();
  // The same if it has to be a number, after an optional (.
  std::string Number();

  // Takes memory for a part of the query from its budget. Returns false after any error.
  bool Hold(size_t bytes);

  bool ok() const { return error_.empty(); }
  const std::string& error() const { return error_; }
  void Fail(std::string message);
  void FailHere(std::string_view problem = "Syntax error");

 private:
  std::string_view text_;
  const QueryOptions& options_;
  size_t offset_ = 0;
  std::string error_, last_parameter_;
};

// Removes each backslash that precedes punctuation or a space.
std::string Unescape(std::string_view text);

}  // namespace tessera::search
