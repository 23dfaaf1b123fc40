// The command line of the tools.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"
#include "server/status/replies.h"

namespace tessera::tools {

enum class Tool : uint8_t { kBackup, kRestore, kStatus };

struct ConnectionOptions {
  std::string user, password;
  bool tls = false, insecure = false;
  std::string ca_file, certificate_file, key_file, server_name;
  int timeout_s = 60;
};

struct Arguments {
  std::vector<std::string> paths;
  status::Address address;
  ConnectionOptions connection;
  int keep = 0;  // 0: the directory is the backup itself
  bool overwrite = false, only_check = false, force = false;
  bool with_settings = false, without_settings = false;
};

// Also reads the password from its file or from REDISCLI_AUTH.
Error ParseArguments(Tool tool, std::span<const std::string_view> words, Arguments& arguments);

}  // namespace tessera::tools
