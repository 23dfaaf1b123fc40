#include "server/tools/arguments.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>

#include "cluster/base/text.h"
#include "persistence/files/posix_file_system.h"
#include "server/config/text_file.h"

namespace tessera::tools {
namespace {

constexpr int kStatusTimeoutS = 3;

Error ParsePositive(std::string_view text, int& number) {
  if (cluster::ParseNumber(text, number) && number > 0) return {};
  return fmt::format("'{}' is not a positive number", text);
}

Error ParseAddress(std::string_view text, Arguments& arguments) {
  const std::optional<status::Address> address = status::Address::Parse(text);
  if (!address || address->host.empty() || address->port == 0) return fmt::format("'{}' is not HOST:PORT", text);
  arguments.address = *address;
  return {};
}

Error ReadPassword(std::string_view path, Arguments& arguments) {
  persistence::PosixFileSystem files;
  const auto text = persistence::ReadFile(files, std::string(path));
  if (!text.ok()) return text.status().text();
  if (const std::string_view flaw = config::SecretFlaw(*text); !flaw.empty())
    fmt::print(stderr, "Warning: check the password file {}: {}\n", path, flaw);
  arguments.connection.password = config::SecretIn(*text);
  return arguments.connection.password.empty() ? fmt::format("{} is empty", path) : "";
}

template <std::string ConnectionOptions::*kField>
Error SetText(std::string_view value, Arguments& arguments) {
  arguments.connection.*kField = value;
  return {};
}

struct ValueOption {
  std::string_view name;
  Error (*set)(std::string_view value, Arguments& arguments);
};

constexpr ValueOption kValueOptions[] = {
    {"--address", ParseAddress},
    {"--user", SetText<&ConnectionOptions::user>},
    {"--password-file", ReadPassword},
    {"--cacert", SetText<&ConnectionOptions::ca_file>},
    {"--cert", SetText<&ConnectionOptions::certificate_file>},
    {"--key", SetText<&ConnectionOptions::key_file>},
    {"--sni", SetText<&ConnectionOptions::server_name>},
    {"--timeout", [](std::string_view value, Arguments& to) { return ParsePositive(value, to.connection.timeout_s); }},
    {"--keep", [](std::string_view value, Arguments& to) { return ParsePositive(value, to.keep); }},
};

bool* FindFlag(std::string_view name, Arguments& arguments) {
  if (name == "--tls") return &arguments.connection.tls;
  if (name == "--insecure") return &arguments.connection.insecure;
  if (name == "--overwrite") return &arguments.overwrite;
  if (name == "--force") return &arguments.force;
  if (name == "--with-settings") return &arguments.with_settings;
  if (name == "--without-settings") return &arguments.without_settings;
  return name == "--check" ? &arguments.only_check : nullptr;
}

Error CheckCombination(Tool tool, const Arguments& arguments) {
  const ConnectionOptions& connection = arguments.connection;
  if (tool == Tool::kBackup && arguments.paths.size() != 1) return "backup needs one directory";
  if (tool == Tool::kRestore && arguments.paths.empty()) return "restore needs a directory or RDB files";
  if (tool != Tool::kBackup && arguments.keep != 0) return "--keep is an option of backup";
  if (tool != Tool::kRestore && (arguments.overwrite || arguments.only_check || arguments.force))
    return "--overwrite, --check and --force are options of restore";
  if (tool != Tool::kBackup && arguments.with_settings) return "--with-settings is an option of backup";
  if (tool != Tool::kRestore && arguments.without_settings) return "--without-settings is an option of restore";
  if (arguments.address.port == 0 && !arguments.only_check) return "name any node with --address HOST:PORT";
  if (!connection.user.empty() && connection.password.empty())
    return "--user needs a password, in REDISCLI_AUTH or --password-file";
  if (connection.certificate_file.empty() != connection.key_file.empty()) return "--cert and --key need each other";
  const bool has_tls_option = connection.insecure || !connection.ca_file.empty() ||
                              !connection.certificate_file.empty() || !connection.server_name.empty();
  return has_tls_option && !connection.tls ? "--cacert, --cert, --sni and --insecure need --tls" : "";
}

}  // namespace

Error ParseArguments(Tool tool, std::span<const std::string_view> words, Arguments& arguments) {
  if (const char* password = std::getenv("REDISCLI_AUTH")) arguments.connection.password = password;
  if (tool == Tool::kStatus) arguments.connection.timeout_s = kStatusTimeoutS;
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    const auto* option = std::ranges::find(kValueOptions, word, &ValueOption::name);
    if (option != std::end(kValueOptions)) {
      if (++i == words.size()) return fmt::format("{} needs a value", word);
      if (const Error error = option->set(words[i], arguments)) return fmt::format("{}: {}", word, error.text());
    } else if (bool* flag = FindFlag(word, arguments)) {
      *flag = true;
    } else if (word.empty() || word.starts_with('-')) {
      return fmt::format("unknown argument '{}'", word);
    } else if (tool != Tool::kStatus) {
      arguments.paths.emplace_back(word);
    } else if (Error error = ParseAddress(word, arguments)) {
      return error;
    }
  }
  return CheckCombination(tool, arguments);
}

}  // namespace tessera::tools
