#include "server/scripting/luajit/tail_calls.h"

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <utility>
#include <vector>

namespace tessera::scripting::luajit {
namespace {

struct Lexeme {
  std::string_view text;  // empty at the end
  size_t begin = 0;
  size_t end() const { return begin + text.size(); }
};

// Lua's words, numbers, strings and signs, as far as it takes to tell them apart.
class Lexer {
 public:
  explicit Lexer(std::string_view code) : code_(code) {}

  Lexeme Next() {
    SkipBlanks();
    const size_t begin = at_;
    if (at_ == code_.size()) return {{}, begin};
    const char c = code_[at_];
    if (IsOfName(c)) {
      while (at_ < code_.size() && (IsOfName(code_[at_]) || (IsDigit(c) && code_[at_] == '.'))) ++at_;
    } else if (c == '"' || c == '\'') {
      for (++at_; at_ < code_.size() && code_[at_] != c; ++at_)
        if (code_[at_] == '\\') ++at_;
      at_ = std::min(at_ + 1, code_.size());
    } else if (!SkipLongBracket()) {
      ++at_;
    }
    return {code_.substr(begin, at_ - begin), begin};
  }

 private:
  static bool IsDigit(char c) { return std::isdigit(static_cast<unsigned char>(c)) != 0; }
  static bool IsOfName(char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_'; }

  void SkipBlanks() {
    while (at_ < code_.size()) {
      if (std::isspace(static_cast<unsigned char>(code_[at_])) != 0) {
        ++at_;
      } else if (code_.substr(at_, 2) == "--") {
        at_ += 2;
        if (!SkipLongBracket()) at_ = std::min(code_.find('\n', at_), code_.size());
      } else {
        return;
      }
    }
  }
  // [[...]], [=[...]=]
  bool SkipLongBracket() {
    if (at_ >= code_.size() || code_[at_] != '[') return false;
    const size_t second = code_.find_first_not_of('=', at_ + 1);
    if (second == std::string_view::npos || code_[second] != '[') return false;
    const std::string close = "]" + std::string(second - at_ - 1, '=') + "]";
    const size_t end = code_.find(close, second + 1);
    at_ = end == std::string_view::npos ? code_.size() : end + close.size();
    return true;
  }

  std::string_view code_;
  size_t at_ = 0;
};

bool IsOneOf(std::string_view text, std::initializer_list<std::string_view> words) {
  return std::ranges::find(words, text) != words.end();
}

class Rewriter {
 public:
  explicit Rewriter(std::string_view code) : code_(code) {
    for (Lexer lexer(code); tokens_.empty() || !tokens_.back().text.empty();) tokens_.push_back(lexer.Next());
  }

  std::string Run() {
    for (size_t i = 0; i < tokens_.size(); ++i) {
      const std::string_view text = tokens_[i].text;
      if (in_return_ && blocks_.empty() && brackets_ == 0) {
        if (text.empty() || IsOneOf(text, {";", "end", "else", "elseif", "until"})) EndReturn(i);
        several_ |= text == ",";
      }
      Follow(text, tokens_[i].end());
      if (text != "return") continue;
      if (functions_ > 0) {
        if (HasOneResult(i + 1)) {
          Insert(tokens_[i + 1].begin, '(');
          calls_.push_back(brackets_);
        }
      } else {
        in_return_ = true;
        several_ = false;
        first_ = i + 1;
        outer_ = std::exchange(blocks_, {});
      }
    }
    return Result();
  }

 private:
  // Blocks that are open, functions among them, and brackets.
  void Follow(std::string_view text, size_t end) {
    if (IsOneOf(text, {"function", "do", "if", "repeat"})) {
      blocks_.push_back(text);
      functions_ += text == "function";
    } else if (IsOneOf(text, {"end", "until"}) && !blocks_.empty()) {
      functions_ -= blocks_.back() == "function";
      blocks_.pop_back();
    } else if (IsOneOf(text, {"(", "[", "{"})) {
      ++brackets_;
    } else if (IsOneOf(text, {")", "]", "}"})) {
      --brackets_;
      if (!calls_.empty() && calls_.back() == brackets_) {
        Insert(end, ')');
        calls_.pop_back();
      }
    }
  }
  // A call of something that gives one value, and may fail.
  bool HasOneResult(size_t i) const {
    if (i + 3 >= tokens_.size()) return false;
    const std::string_view library = tokens_[i].text, function = tokens_[i + 2].text;
    if (library == "error") return tokens_[i + 1].text == "(";
    if (tokens_[i + 1].text != "." || tokens_[i + 3].text != "(") return false;
    if (library == "redis" || library == "server") return IsOneOf(function, {"call", "pcall"});
    if (library == "cjson") return IsOneOf(function, {"encode", "decode"});
    return IsOneOf(library, {"cmsgpack", "struct"}) && function == "pack";
  }
  void EndReturn(size_t i) {
    in_return_ = false;
    blocks_ = std::move(outer_);
    if (several_ || i == first_) return;
    Insert(tokens_[first_].begin, '(');
    Insert(tokens_[i - 1].end(), ')');
  }
  void Insert(size_t at, char bracket) { insertions_.emplace_back(at, bracket); }
  std::string Result() {
    std::ranges::stable_sort(insertions_, {}, &std::pair<size_t, char>::first);
    std::string result;
    result.reserve(code_.size() + insertions_.size());
    size_t done = 0;
    for (const auto& [at, bracket] : insertions_) {
      result.append(code_.substr(done, at - done)).push_back(bracket);
      done = at;
    }
    return result.append(code_.substr(done));
  }

  std::string_view code_;
  std::vector<Lexeme> tokens_;
  std::vector<std::string_view> blocks_, outer_;  // within the return under way, and around it
  int functions_ = 0, brackets_ = 0;
  std::vector<int> calls_;  // that are returned: how many brackets are open around each
  bool in_return_ = false, several_ = false;
  size_t first_ = 0;  // token of what is returned
  std::vector<std::pair<size_t, char>> insertions_;
};

}  // namespace

std::string WithoutTailCalls(std::string_view code) { return Rewriter(code).Run(); }

}  // namespace tessera::scripting::luajit
