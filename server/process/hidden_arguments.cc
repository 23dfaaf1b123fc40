#include "server/process/hidden_arguments.h"

#include <algorithm>
#include <string_view>

#include "protocol/ascii.h"
#include "server/config/options.h"

namespace tessera {
namespace {

void Hide(char* argument, size_t from, size_t to) { std::fill(argument + from, argument + to, '*'); }

// Rules of a user, such as >password and #hash. A password may have spaces, so all that follows is hidden too.
void HideRules(char* argument) {
  const std::string_view text = argument;
  for (size_t at = 0; (at = text.find_first_of("><#!", at)) != text.npos; ++at)
    if (at == 0 || text[at - 1] == ' ') return Hide(argument, at + 1, text.size());
}

// As in redis://user:password@host, which the tools take.
void HideLoginInUrl(char* argument) {
  const std::string_view text = argument;
  const size_t scheme_end = text.find("://"), at = text.rfind('@');
  if (scheme_end != text.npos && at != text.npos && scheme_end < at) Hide(argument, scheme_end + 3, at);
}

}  // namespace

void HidePasswords(std::span<char* const> arguments) {
  bool is_secret = false, is_user = false, awaits_value = false;
  for (char* argument : arguments) {
    const std::string_view text = argument;
    size_t value = 0;
    // A value may look like an option, and an option may bring its value along.
    if (text.starts_with("--") && !(awaits_value && is_secret)) {
      const size_t name_end = std::min(text.find_first_of(" \t="), text.size());
      const std::string_view name = text.substr(2, name_end - 2);
      is_secret = config::Options::IsSensitive(name);
      is_user = protocol::EqualsIgnoreCase(name, "user");
      value = std::min(name_end + 1, text.size());
      awaits_value = name_end == text.size();
    } else {
      awaits_value = false;
    }
    if (is_secret) Hide(argument, value, text.size());
    if (is_user) HideRules(argument);
    HideLoginInUrl(argument);
  }
}

}  // namespace tessera
