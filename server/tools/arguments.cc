#include "server/tools/arguments.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>

#include "cluster/base/text.h"
#include "persistence/files/posix_file_system.h"
#include "protocol/glob.h"
#include "server/config/text_file.h"
#include "server/tools/history/times.h"

namespace tessera::tools {
namespace {

constexpr int kStatusTimeoutS = 3;

// For an error. A misplaced argument may be a URL with a password.
std::string Shown(std::string_view argument) {
  const size_t at = argument.rfind('@');
  return at == argument.npos ? std::string(argument) : fmt::format("***{}", argument.substr(at));
}

Error ParsePositive(std::string_view text, int& number) {
  if (cluster::ParseNumber(text, number) && number > 0) return {};
  return fmt::format("'{}' is not a positive number", Shown(text));
}

Error ParseAddress(std::string_view text, status::Address& address, bool needs_host = true) {
  address = status::Address::Parse(text).value_or(status::Address());
  return (needs_host && address.host.empty()) || address.port == 0 ? fmt::format("'{}' is not HOST:PORT", Shown(text))
                                                                   : "";
}

std::string PercentDecoded(std::string_view text) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    auto byte = static_cast<uint8_t>(text[i]);
    if (uint8_t code = 0; byte == '%' && i + 2 < text.size() &&
                          std::from_chars(&text[i + 1], &text[i + 2] + 1, code, 16).ptr == &text[i + 2] + 1) {
      byte = code;
      i += 2;
    }
    decoded += static_cast<char>(byte);
  }
  return decoded;
}

// [redis[s][+sentinel]://][[USER]:PASSWORD@]HOST[:PORT][,...][/NAME]. The errors must not show the password.
Error ParseUrl(std::string_view text, Side& side) {
  constexpr std::string_view kSentinel = "+sentinel";
  std::string_view scheme = "redis";
  if (const size_t end = text.find("://"); end != text.npos) {
    scheme = text.substr(0, end);
    text.remove_prefix(end + 3);
  }
  const bool has_sentinels = scheme.ends_with(kSentinel);
  if (has_sentinels) scheme.remove_suffix(kSentinel.size());
  if (scheme != "redis" && scheme != "rediss")
    return "the URL must begin with redis://, rediss:// or redis+sentinel://";
  side.connection.tls |= scheme == "rediss";
  if (const size_t at = text.rfind('@'); at != text.npos) {
    const size_t colon = std::min(text.find(':'), at);
    side.connection.user = PercentDecoded(text.substr(0, colon));
    if (colon < at) side.connection.password = PercentDecoded(text.substr(colon + 1, at - colon - 1));
    text.remove_prefix(at + 1);
  }
  if (text.find('?') != text.npos) return "the URL must not have options after '?'";
  const size_t slash = text.find('/');
  side.location = {{}, std::string(slash == text.npos ? "" : text.substr(slash + 1))};
  if (has_sentinels == side.location.sentinel_name.empty())
    return has_sentinels ? "the URL must end with /NAME, the name of the primary" : "choose databases with --db";
  for (const std::string_view host : cluster::Split(text.substr(0, slash), ',', false)) {
    const bool has_port = host.find(':') != host.npos && !host.ends_with(']');
    const std::string address = fmt::format("{}{}", host, has_port ? "" : has_sentinels ? ":26379" : ":6379");
    if (ParseAddress(address, side.location.addresses.emplace_back())) return "the URL has no valid HOST:PORT";
  }
  return {};
}

// HOST:PORT, or the URL of one node.
Error ParseNode(std::string_view text, Arguments& arguments) {
  if (text.find_first_of("/@") == text.npos) return ParseAddress(text, arguments.address);
  Side side = {arguments.connection};
  if (Error error = ParseUrl(text, side)) return error;
  if (side.location.addresses.size() != 1 || !side.location.sentinel_name.empty()) return "the URL must name one node";
  arguments.address = side.location.addresses[0];
  arguments.connection = side.connection;
  return {};
}

Error ReadPassword(std::string_view path, std::string& password) {
  persistence::PosixFileSystem files;
  const auto text = persistence::ReadFile(files, std::string(path));
  if (!text.ok()) return text.status().text();
  if (const std::string_view flaw = config::SecretFlaw(*text); !flaw.empty())
    fmt::print(stderr, "Warning: check the password file {}: {}\n", path, flaw);
  password = config::SecretIn(*text);
  return password.empty() ? fmt::format("{} is empty", path) : "";
}

// What an option is applied to.
struct Given {
  std::string_view value;
  Arguments& arguments;
  ConnectionOptions& connection;
};

template <auto kField>
Error Set(const Given& given) {
  auto& field = [&]() -> auto& {
    if constexpr (requires { given.connection.*kField; })
      return given.connection.*kField;
    else
      return given.arguments.*kField;
  }();
  if constexpr (std::is_same_v<decltype(field), bool&>)
    field = true;
  else
    field = given.value;
  return {};
}

template <int64_t Arguments::* kField>
Error SetDuration(const Given& given) {
  given.arguments.*kField = ParseDuration(given.value).value_or(0);
  return given.arguments.*kField == 0 ? fmt::format("'{}' is not a duration such as 30m, 6h or 7d", Shown(given.value))
                                      : "";
}

Error SetUntil(const Given& given) {
  given.arguments.until_ms = ParseTime(given.value);
  return given.arguments.until_ms ? ""
                                  : fmt::format("'{}' is not a time such as 2026-03-01 14:02:59", Shown(given.value));
}

Error AddPattern(const Given& given) {
  given.arguments.filter.patterns.emplace_back(given.value);
  return {};
}

Error AddDatabase(const Given& given) {
  int db = 0;
  if (!cluster::ParseNumber(given.value, db) || db < 0)
    return fmt::format("'{}' is not a database", Shown(given.value));
  given.arguments.filter.databases.insert(db);
  return {};
}

constexpr unsigned Of(Tool tool) { return 1u << static_cast<unsigned>(tool); }
constexpr unsigned kOfBackup = Of(Tool::kBackup), kOfRestore = Of(Tool::kRestore), kOfCopy = Of(Tool::kCopy);
constexpr unsigned kOneSided = kOfBackup | kOfRestore | Of(Tool::kStatus) | Of(Tool::kColocate);
constexpr unsigned kTwoSided = kOfCopy | Of(Tool::kCompare) | Of(Tool::kCutOver);
// Further properties of an option. With two sides, --user becomes --from-user and --to-user.
constexpr unsigned kIsFlag = 1 << 8, kPerSide = 1 << 9, kBackupMustFollow = 1 << 10;

struct ToolOption {
  std::string_view name;
  unsigned use;
  Error (*set)(const Given& given);
};

constexpr ToolOption kToolOptions[] = {
    {"address", kOneSided, [](const Given& given) { return ParseNode(given.value, given.arguments); }},
    {"from", kTwoSided, [](const Given& given) { return ParseUrl(given.value, given.arguments.from); }},
    {"to", kTwoSided, [](const Given& given) { return ParseUrl(given.value, given.arguments.to); }},
    {"user", kOneSided | kPerSide, Set<&ConnectionOptions::user>},
    {"password-file", kOneSided | kPerSide,
     [](const Given& given) { return ReadPassword(given.value, given.connection.password); }},
    {"sentinel-password-file", kPerSide,
     [](const Given& given) { return ReadPassword(given.value, given.connection.sentinel_password); }},
    {"tls", kOneSided | kPerSide | kIsFlag, Set<&ConnectionOptions::tls>},
    {"insecure", kOneSided | kPerSide | kIsFlag, Set<&ConnectionOptions::insecure>},
    {"cacert", kOneSided | kPerSide, Set<&ConnectionOptions::ca_file>},
    {"cert", kOneSided | kPerSide, Set<&ConnectionOptions::certificate_file>},
    {"key", kOneSided | kPerSide, Set<&ConnectionOptions::key_file>},
    {"sni", kOneSided | kPerSide, Set<&ConnectionOptions::server_name>},
    {"timeout", kOneSided | kTwoSided,
     [](const Given& given) { return ParsePositive(given.value, given.connection.timeout_s); }},
    {"keep", kOfBackup, [](const Given& given) { return ParsePositive(given.value, given.arguments.keep); }},
    {"with-settings", kOfBackup | kIsFlag, Set<&Arguments::with_settings>},
    {"without-settings", kOfRestore | kIsFlag, Set<&Arguments::without_settings>},
    {"overwrite", kOfRestore | kOfCopy | kIsFlag, Set<&Arguments::overwrite>},
    {"force", kOfRestore | kOfCopy | Of(Tool::kCutOver) | kIsFlag, Set<&Arguments::force>},
    {"check", kOfRestore | kIsFlag, Set<&Arguments::only_check>},
    {"until", kOfRestore, SetUntil},
    {"match", kOfRestore | kTwoSided, AddPattern},
    {"db", kOfRestore | kTwoSided, AddDatabase},
    {"follow", kOfBackup | kOfCopy | kIsFlag, Set<&Arguments::follow>},
    {"read-only", kOfCopy | kIsFlag, Set<&Arguments::read_only>},
    {"scan", kOfCopy | kIsFlag, Set<&Arguments::scan>},
    {"watch", Of(Tool::kCutOver),
     [](const Given& given) { return ParsePositive(given.value, given.arguments.watch_s); }},
    {"psync-command", kOfBackup | kOfCopy | kBackupMustFollow, Set<&Arguments::psync_command>},
    {"metrics-address", kOfBackup | kOfCopy | kBackupMustFollow,
     [](const Given& given) { return ParseAddress(given.value, given.arguments.metrics_address, false); }},
    {"snapshot-every", kOfBackup | kBackupMustFollow, SetDuration<&Arguments::snapshot_every_ms>},
    {"retention", kOfBackup | kBackupMustFollow, SetDuration<&Arguments::retention_ms>},
};

// Removes the option and its value from `words`.
Error TakeOption(Tool tool, std::span<const std::string_view>& words, Arguments& arguments, bool follows) {
  const std::string_view word = words.front().substr(0, words.front().find('='));
  const bool has_value = word.size() < words.front().size();
  const bool has_sides = (Of(tool) & kTwoSided) != 0;
  Side* side = word.starts_with("--from-") ? &arguments.from : word.starts_with("--to-") ? &arguments.to : nullptr;
  const std::string_view name = word.substr(side != nullptr ? word.find('-', 2) + 1 : 2);
  const ToolOption* option = std::ranges::find(kToolOptions, name, &ToolOption::name);
  if (option == std::end(kToolOptions) || (side != nullptr && (!has_sides || (option->use & kPerSide) == 0)))
    return fmt::format("unknown argument '{}'", Shown(word));
  if (side == nullptr && (option->use & Of(tool)) == 0) {
    if ((has_sides || option->use == kPerSide) && (option->use & kPerSide) != 0)
      return fmt::format("use --from-{0} or --to-{0}", name);
    std::vector<std::string_view> tools;
    for (size_t i = 0; i < std::size(kToolNames); ++i)
      if ((option->use & Of(static_cast<Tool>(i))) != 0) tools.push_back(kToolNames[i]);
    return fmt::format("{} is an option of {}", word, fmt::join(tools, ", "));
  }
  if (tool == Tool::kBackup && (option->use & kBackupMustFollow) != 0 && !follows)
    return fmt::format("{} needs --follow", word);
  const bool is_flag = (option->use & kIsFlag) != 0;
  if (is_flag && has_value) return fmt::format("{} takes no value", word);
  const size_t count = is_flag || has_value ? 1 : 2;
  if (words.size() < count) return fmt::format("{} needs a value", word);
  const std::string_view value = has_value ? words.front().substr(word.size() + 1) : words[count - 1];
  const Error error = option->set({value, arguments, side != nullptr ? side->connection : arguments.connection});
  words = words.subspan(count);
  return error ? fmt::format("{}: {}", word, error.text()) : "";
}

Error CheckConnection(const ConnectionOptions& connection) {
  const std::string_view prefix = connection.option_prefix;
  if (!connection.user.empty() && connection.password.empty())
    return fmt::format("{0}user needs a password, in {1} or {0}password-file", prefix, connection.password_variable);
  if (connection.certificate_file.empty() != connection.key_file.empty())
    return fmt::format("{0}cert and {0}key need each other", prefix);
  const bool has_tls_option = connection.insecure || !connection.ca_file.empty() ||
                              !connection.certificate_file.empty() || !connection.server_name.empty();
  if (!has_tls_option || connection.tls) return {};
  return fmt::format("{0}cacert, {0}cert, {0}sni and {0}insecure need {0}tls", prefix);
}

Error CheckCombination(Tool tool, const Arguments& arguments) {
  if (tool == Tool::kHistory) return arguments.paths.size() != 1 ? "history needs one directory" : "";
  if ((Of(tool) & kTwoSided) != 0) {
    const bool needs_source = tool != Tool::kCutOver || !arguments.force;
    if (!arguments.paths.empty() || arguments.to.location.addresses.empty() ||
        (needs_source && arguments.from.location.addresses.empty()))
      return "name the source with --from URL, and the target with --to URL";
    if (Error error = CheckConnection(arguments.from.connection)) return error;
    return CheckConnection(arguments.to.connection);
  }
  if (tool == Tool::kBackup && arguments.paths.size() != 1) return "backup needs one directory";
  if (tool == Tool::kRestore && arguments.paths.empty()) return "restore needs a directory or RDB files";
  if (arguments.follow && (arguments.keep != 0 || arguments.with_settings))
    return "--follow takes neither --keep nor --with-settings. Limit its files with --retention";
  if (arguments.address.port == 0 && !arguments.only_check) return "name any node with --address HOST:PORT";
  return CheckConnection(arguments.connection);
}

}  // namespace

bool KeyFilter::Has(int db, std::string_view key) const {
  const auto matches = [key](const std::string& pattern) { return protocol::GlobMatch(pattern, key); };
  return Has(db) && (patterns.empty() || std::ranges::any_of(patterns, matches));
}

Error ParseArguments(Tool tool, std::span<const std::string_view> words, Arguments& arguments) {
  for (ConnectionOptions* connection : {&arguments.connection, &arguments.from.connection, &arguments.to.connection})
    if (const char* password = std::getenv(connection->password_variable)) connection->password = password;
  if (tool == Tool::kStatus) arguments.connection.timeout_s = kStatusTimeoutS;
  const bool follows = std::ranges::count(words, "--follow") != 0;
  const bool takes_paths = tool != Tool::kStatus && tool != Tool::kColocate;
  while (!words.empty()) {
    const std::string_view word = words.front();
    if (word.starts_with("--")) {
      if (Error error = TakeOption(tool, words, arguments, follows)) return error;
      continue;
    }
    if (word.empty() || word.starts_with('-')) return fmt::format("unknown argument '{}'", word.substr(0, 2));
    const bool is_url = word.find("://") != word.npos;
    if (is_url && takes_paths) return "a URL must follow --address, --from or --to";
    if (takes_paths)
      arguments.paths.emplace_back(word);
    else if (Error error = ParseNode(word, arguments))
      return error;
    words = words.subspan(1);
  }
  arguments.from.connection.timeout_s = arguments.to.connection.timeout_s = arguments.connection.timeout_s;
  return CheckCombination(tool, arguments);
}

}  // namespace tessera::tools
