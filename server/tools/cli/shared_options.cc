#include "server/tools/cli/shared_options.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "cluster/base/text.h"
#include "persistence/files/posix_file_system.h"
#include "server/config/text_file.h"
#include "server/config/variable.h"
#include "server/tools/cli/help.h"
#include "server/tools/cli/url.h"
#include "server/tools/local/commands.h"
#include "server/tools/local/local_node.h"
#include "server/tools/local/own_login.h"
#include "server/tools/supervisor/cluster_directory.h"
#include "server/tools/supervisor/setup.h"

namespace tessera::tools {
namespace {

OptionDefinition PasswordFileOption(std::string names, std::string& password, std::string help) {
  const auto read = [&password](const std::string& path) -> Error {
    persistence::PosixFileSystem files;
    const auto text = persistence::ReadFile(files, path);
    // The user may have given the password itself.
    if (!text.ok()) return "cannot read the file: " + std::generic_category().message(text.status().code());
    if (const std::string_view flaw = config::SecretFlaw(*text); !flaw.empty())
      fmt::print(stderr, "Warning: check the password file {}: {}\n", path, flaw);
    password = config::SecretIn(*text);
    return password.empty() ? fmt::format("{} is empty", path) : "";
  };
  return {std::move(names), "FILE", std::move(help), read};
}

// An empty value must not select the default, or an unset variable would send a restore to the wrong deployment.
OptionDefinition AddressOption(std::string names, std::string value_name, std::string& field, std::string help) {
  const auto set = [&field](const std::string& value) -> Error {
    field = value;
    return value.empty() || value.starts_with('-') ? "it needs a host" : "";
  };
  return {std::move(names), std::move(value_name), std::move(help), set};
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

// These variables configure the server in the same container, so their password must not go to another host.
void TakeLoginOfOwnServer(Side& side) {
  const auto is_here = [](const Address& node) {
    return node.host == "127.0.0.1" || node.host == "localhost" || node.host == "::1";
  };
  if (side.location.sentinel_name.empty() && std::ranges::all_of(side.location.addresses, is_here))
    TakeLoginFromServerVariables(side.connection);
}

bool IsHostAndPort(const std::string& operand) {
  const Address address = Address::Parse(operand).value_or(Address());
  std::error_code ignored;
  return address.port != 0 && !address.host.empty() && operand.find_first_of("/@") == operand.npos &&
         !std::filesystem::exists(operand, ignored);
}

}  // namespace

OptionDefinition JsonOption(Arguments& arguments) {
  return FlagOption("--json", arguments.json, "Print the result as one JSON object");
}

OptionDefinition DryRunOption(Arguments& arguments) {
  return FlagOption("--dry-run", arguments.dry_run, "Show what would happen, and change nothing");
}

OptionDefinition TimeoutOption(ConnectionOptions& connection) {
  return SecondsOption("--timeout", connection.timeout_s,
                       fmt::format("How long to wait for a node or a slot (default {}s)", connection.timeout_s));
}

OptionList FilterOptions(KeyFilter& filter) {
  const auto add_pattern = [&filter](const std::string& value) {
    filter.patterns.push_back(value);
    return Error();
  };
  const auto add_database = [&filter](const std::string& value) -> Error {
    int db = 0;
    if (!cluster::ParseNumber(value, db) || db < 0) return fmt::format("'{}' is not a database", Shown(value));
    filter.databases.insert(db);
    return {};
  };
  return Under("Filters, which may be repeated",
               {{"--match", "PATTERN", "Only the keys that match, such as 'shop:*'", add_pattern},
                {"--db", "N", "Only this database", add_database}});
}

OptionList FeedOptions(Arguments& arguments) {
  const auto set_address = [&address = arguments.metrics_address](const std::string& value) -> Error {
    address = Address::Parse(value).value_or(Address());
    return address.port == 0 ? fmt::format("'{}' is not HOST:PORT", Shown(value)) : "";
  };
  const auto add_name = [&names = arguments.psync_command.names](const std::string& value) -> Error {
    const size_t equals = value.find('=');
    const auto node = equals == value.npos ? std::nullopt : Address::Parse(value.substr(0, equals));
    names.push_back({node, node ? value.substr(equals + 1) : value});
    return names.back().text.empty() ? "it needs a name" : "";
  };
  return {{"--psync-command", "NAME", "The source's name for PSYNC. Repeat NAME or HOST:PORT=NAME if nodes differ",
           add_name},
          {"--metrics-address", "ADDRESS", "Serve /metrics for Prometheus on [HOST]:PORT", set_address}};
}

OptionList NodeNameOptions(std::string url_names, NodeName& name, std::string help) {
  return {AddressOption(std::move(url_names), "URL", name.url, std::move(help)),
          AddressOption("-h", "HOST", name.host, "Its host, in place of the URL (default 127.0.0.1)"),
          NumberOption("-p", name.port, 1, UINT16_MAX, "Its port, in place of the URL (default 6379)")};
}

OptionList LoginOptions(ConnectionOptions& connection) {
  const std::string prefix = connection.option_prefix;
  return {TextOption(prefix + "user", "NAME", connection.user, "Log in as this ACL user"),
          PasswordFileOption(prefix + "password-file", connection.password,
                             fmt::format("Read the password from FILE instead of {}", connection.password_variable)),
          PasswordFileOption(prefix + "sentinel-password-file", connection.sentinel_password,
                             "The Sentinels' password, if they have their own"),
          FlagOption(prefix + "tls", connection.tls, "Use TLS, as rediss:// does"),
          TextOption(prefix + "cacert", "FILE", connection.ca_file, "Trust this authority instead of the system's"),
          TextOption(prefix + "cert", "FILE", connection.certificate_file, "The client certificate"),
          TextOption(prefix + "key", "FILE", connection.key_file, "Its private key"),
          TextOption(prefix + "sni", "NAME", connection.server_name, "The server's name for TLS"),
          FlagOption(prefix + "insecure", connection.insecure, "Do not verify certificates")};
}

OptionList NodeOptions(Arguments& arguments) {
  const char* help =
      "Any node, as HOST:PORT, redis://USER:PASSWORD@HOST:PORT or redis+sentinel://HOST:PORT/NAME (default: the nodes "
      "of 'up' or 'run')";
  return Under("Connection", Joined({NodeNameOptions("-u,--address", arguments.name, help),
                                     LoginOptions(arguments.node.connection),
                                     {TimeoutOption(arguments.node.connection)}}));
}

OptionList WithCommonOptions(OptionList options, Arguments& arguments) {
  for (OptionDefinition& option : Unlisted({DataOption(arguments.local), ServerOption(arguments.local)}))
    if (FindOption(options, option.names) == nullptr) options.push_back(std::move(option));
  return options;
}

Error PrepareSide(const NodeName& name, Side& side, Connector& connector, bool may_be_own_server) {
  constexpr int kDefaultPort = 6379;
  const char* password = std::getenv(side.connection.password_variable);
  if (password != nullptr && side.connection.password.empty()) side.connection.password = password;
  if (!name.url.empty() && (!name.host.empty() || name.port != 0))
    return "name the node either with its address, or with -h and -p";
  const std::string host_and_port =
      fmt::format("{}:{}", name.host.empty() ? "127.0.0.1" : name.host, name.port == 0 ? kDefaultPort : name.port);
  if (Error error = ParseUrl(name.url.empty() ? host_and_port : name.url, side)) return error;
  if (may_be_own_server) TakeLoginOfOwnServer(side);
  if (Error error = CheckConnection(side.connection)) return error;
  connector.options = side.connection;
  return connector.Prepare();
}

int SupervisedPort(const LocalArguments& local) {
  const auto port_in = [](const std::string& path) { return supervisor::ClusterDirectory(path).PortIfRunning(); };
  if (!local.directory.empty()) return port_in(local.directory);
  const auto is_running = [](const LocalNode& node) { return node.Pid() != 0; };
  if (std::ranges::any_of(LocalNodesIn(DataDirectoryOf(local)), is_running)) return 0;
  return port_in(IsInImage() ? "/data" : supervisor::DefaultDirectory());
}

Exit PrepareNode(Arguments& arguments, Connector& connector) {
  if (arguments.name.empty()) arguments.name.port = SupervisedPort(arguments.local);
  if (arguments.name.empty()) {
    const std::string directory = DataDirectoryOf(arguments.local);
    for (const LocalNode& node : LocalNodesIn(directory))
      if (arguments.name.empty() && node.Pid() != 0) arguments.name.port = node.port();
    if (arguments.name.empty())
      return Error(fmt::format("no cluster is running from {}: name any node with --address HOST:PORT", directory));
  }
  if (Error error = PrepareSide(arguments.name, arguments.node, connector)) return UsageError(error);
  return {};
}

Error TakeNodeOperand(Arguments& arguments, OtherOperands others) {
  for (std::string& operand : std::exchange(arguments.operands, {})) {
    if (others == OtherOperands::kPaths && !IsServerUrl(operand)) {
      arguments.operands.push_back(std::move(operand));
    } else if (!std::exchange(arguments.name.url, operand).empty()) {
      return "name only one node";
    }
  }
  if (arguments.name.empty() && arguments.operands.size() > 1 && IsHostAndPort(arguments.operands.back())) {
    arguments.name.url = arguments.operands.back();
    arguments.operands.pop_back();
  }
  return {};
}

}  // namespace tessera::tools
