// Keeps passwords out of the messages of the tools.
#pragma once

#include <string>
#include <string_view>

#include "protocol/ascii.h"

namespace tessera::tools {

// Its position in a URL or in a client library's connection string, or npos.
inline size_t FindPasswordField(std::string_view text) { return protocol::UpperAscii(text).find("PASSWORD="); }

inline std::string Masked(std::string text, std::string_view secret, std::string_view mask = "***") {
  for (size_t at = 0; !secret.empty() && (at = text.find(secret, at)) != text.npos; at += mask.size())
    text.replace(at, secret.size(), mask);
  return text;
}

}  // namespace tessera::tools
