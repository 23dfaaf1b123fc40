// Why something could not be done, for the log or a reply. An Error is true if the operation failed:
//
//   if (const Error error = listeners.Open()) log::Warning("{}", error.text());
//
// A caller that must tell failures apart tests code(), never the text.
#pragma once

#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace tessera {

enum class ErrorCode : uint8_t {
  kOther,
  kTryAgain,     // the same request may succeed in a moment
  kUnavailable,  // a node that is needed is down, or cannot serve
  kCannotBlock,  // the command would have to wait inside MULTI or a script
  kExists,       // the thing to add is already there
  // The cluster's replies in place of a command. Clients act on their prefix.
  kNotServedHere,  // MOVED, CROSSSLOT, CLUSTERDOWN
  kKeyIsMoving,    // ASK, TRYAGAIN: the key's slot is migrating, and the reply may show that the key is missing
};

class [[nodiscard]] Error {
 public:
  Error() = default;  // success
  template <std::convertible_to<std::string> Text>
  Error(Text&& text) : text_(std::forward<Text>(text)) {}  // NOLINT: implicit, so that functions return plain texts
  Error(ErrorCode code, std::string text) : text_(std::move(text)), code_(code) {}

  explicit operator bool() const { return !text_.empty(); }
  ErrorCode code() const { return code_; }
  // For a reply, the text begins with the error's prefix, such as "ERR".
  const std::string& text() const { return text_; }
  bool operator==(const Error&) const = default;

 private:
  std::string text_;
  ErrorCode code_ = ErrorCode::kOther;
};

}  // namespace tessera
