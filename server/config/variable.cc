#include "server/config/variable.h"

#include <fmt/format.h>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "protocol/split_args.h"

namespace tessera::config {

std::string_view VariableContext::Get(std::string_view variable) const {
  const auto found = all.find(variable);
  return found == all.end() ? std::string_view() : found->second.value;
}

void VariableContext::Set(std::string_view option, std::string_view text) const {
  effects.options.push_back({name, fmt::format("{} {}", option, protocol::Quoted(text))});
}

void VariableContext::Ignore(std::string_view reason) const {
  effects.warnings.push_back(fmt::format("{} is ignored: {}", name, reason));
}

std::optional<bool> ParseSwitch(std::string_view value) {
  for (const std::string_view word : {"yes", "true", "1"})
    if (protocol::EqualsIgnoreCase(value, word)) return true;
  for (const std::string_view word : {"no", "false", "0"})
    if (protocol::EqualsIgnoreCase(value, word)) return false;
  return std::nullopt;
}

std::vector<std::string> SplitList(std::string_view text, std::string_view separators) {
  const std::vector<std::string_view> words = protocol::SplitWords(text, separators);
  return {words.begin(), words.end()};
}

}  // namespace tessera::config
