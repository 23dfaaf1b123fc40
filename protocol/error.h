// Why something could not be done, for the log or a reply; nothing when it was done. True when it failed:
//
//   if (const Error error = listeners.Open()) log::Warning("{}", error.text());
#pragma once

#include <concepts>
#include <string>
#include <string_view>
#include <utility>

namespace tessera {

class [[nodiscard]] Error {
 public:
  Error() = default;  // it was done
  template <std::convertible_to<std::string> Text>
  Error(Text&& text) : text_(std::forward<Text>(text)) {}  // NOLINT: implicit, so that functions return plain texts
  explicit operator bool() const { return !text_.empty(); }
  const std::string& text() const { return text_; }
  bool operator==(const Error&) const = default;

 private:
  std::string text_;
};

}  // namespace tessera
