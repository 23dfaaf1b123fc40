// The command line of the tools.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"
#include "server/status/replies.h"

namespace tessera::tools {

enum class Tool : uint8_t { kBackup, kRestore, kStatus, kCopy, kCompare, kCutOver, kHistory, kColocate };
inline constexpr std::string_view kToolNames[] = {"backup",  "restore",  "status",  "copy",
                                                  "compare", "cut-over", "history", "colocate"};

struct ConnectionOptions {
  const char *option_prefix = "--", *password_variable = "REDISCLI_AUTH";
  std::string user, password, sentinel_password;
  bool tls = false, insecure = false;
  std::string ca_file, certificate_file, key_file, server_name;
  int timeout_s = 60;
};

struct Location {
  std::vector<status::Address> addresses;  // of nodes, or of Sentinels
  std::string sentinel_name = {};
};

// The source or the target of a copy.
struct Side {
  ConnectionOptions connection;
  Location location = {};
};

// An empty list stands for all.
struct KeyFilter {
  bool empty() const { return patterns.empty() && databases.empty(); }
  bool Has(int db) const { return databases.empty() || databases.contains(db); }
  bool Has(int db, std::string_view key) const;

  std::vector<std::string> patterns;
  std::set<int> databases;
};

struct Arguments {
  std::vector<std::string> paths;
  status::Address address;
  ConnectionOptions connection;
  int keep = 0;  // 0: the directory is the backup itself
  bool overwrite = false, only_check = false, force = false;
  bool with_settings = false, without_settings = false;

  Side from = {{"--from-", "FROM_REDISCLI_AUTH"}}, to = {{"--to-", "TO_REDISCLI_AUTH"}};
  KeyFilter filter;
  bool follow = false, read_only = false, scan = false;
  int watch_s = 10;
  std::string psync_command = "PSYNC";
  status::Address metrics_address;
  int64_t snapshot_every_ms = 6 * 3'600'000, retention_ms = 72 * 3'600'000;
  std::optional<int64_t> until_ms;
};

// Also reads the passwords from their files or variables.
Error ParseArguments(Tool tool, std::span<const std::string_view> words, Arguments& arguments);

}  // namespace tessera::tools
