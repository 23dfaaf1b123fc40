// What the command line of tessera-cluster has asked for. Each command's definition (cli/definition.h) fills its part.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"
#include "server/status/replies.h"
#include "server/tools/backup/retention.h"
#include "server/tools/supervisor/run_arguments.h"

namespace tessera::tools {

struct ConnectionOptions {
  const char *option_prefix = "--", *password_variable = "REDISCLI_AUTH";
  std::string user, password, sentinel_password;
  bool tls = false, insecure = false;
  std::string ca_file, certificate_file, key_file, server_name;
  std::string given_host;  // on the command line; the certificates of all nodes may have this name
  int timeout_s = 60;
};

struct Location {
  std::vector<status::Address> addresses;  // of nodes, or of Sentinels
  std::string sentinel_name = {};
};

// A deployment, and how to connect to it.
struct Side {
  ConnectionOptions connection;
  Location location = {};
  std::optional<int> database = {};  // from the URL
};

// A node as the user has named it.
struct NodeName {
  bool empty() const { return url.empty() && host.empty() && port == 0; }

  std::string url, host;
  int port = 0;
};

// An empty list stands for all.
struct KeyFilter {
  bool empty() const { return patterns.empty() && databases.empty(); }
  bool Has(int db) const { return databases.empty() || databases.contains(db); }
  bool Has(int db, std::string_view key) const;

  std::vector<std::string> patterns;
  std::set<int> databases;
};

// The names under which the nodes of a source may know PSYNC.
struct PsyncCommand {
  bool is_renamed() const;
  // In the order in which to try them.
  std::vector<std::string> NamesFor(const status::Address& node) const;

  struct Name {
    std::optional<status::Address> node;
    std::string text;
  };
  std::vector<Name> names;
};

struct DatabaseMapping {
  std::optional<status::Address> source;  // without one, it is for all sources
  int from = 0, to = 0;
};

// The nodes on this machine. -1 stands for the default.
struct LocalArguments {
  std::string directory, server;
  bool is_group = false;
  int port = -1, nodes = -1, replicas = -1, proxy_port = -1, sentinel_port = -1, primary_port = -1;
};

struct Arguments {
  std::vector<std::string> operands;
  bool json = false, dry_run = false;
  LocalArguments local;
  RunArguments run;
  NodeName name;
  Side node;

  // ---- top and memory
  bool once = false, all_keys = false;
  int interval_s = 2;

  // ---- backup and restore
  Retention keep;
  bool only_check = false, accept_risks = false, accept_new_source = false;
  bool with_settings = false, without_settings = false;
  int64_t snapshot_every_ms = 6 * 3'600'000, retention_ms = 72 * 3'600'000;
  int upload_every_s = 10;
  std::optional<int64_t> until_ms;

  // ---- also for copy
  KeyFilter filter;
  bool overwrite = false, follow = false;
  PsyncCommand psync_command;
  status::Address metrics_address;

  // ---- copy, compare and cut-over
  std::vector<std::string> source_urls;
  std::vector<DatabaseMapping> database_mappings;
  Side from = {{"--from-", "FROM_REDISCLI_AUTH"}}, to = {{"--to-", "TO_REDISCLI_AUTH"}};
  bool read_only = false, scan = false, discard_target = false, abandon = false;
  int watch_s = 10;
};

}  // namespace tessera::tools
