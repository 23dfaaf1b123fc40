// The errors that clients have received within the last minute, by code, command and user. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/records/last_minute.h"

namespace tessera {

class CommandTable;
struct CommandRow;

// Failures without a code of their own.
inline constexpr std::string_view kUnknownCommandFailure = "ERR unknown command",
                                  kProtocolFailure = "ERR Protocol error", kHandshakeFailure = "TLS handshake error",
                                  kWatchFailure = "WATCH conflict", kUnexpectedTlsFailure = "TLS on a plain port";

// The first word of an error if it looks like a code, and otherwise ERR. A script may begin its error with a key.
std::string_view CodeForStatus(std::string_view error);

class ClientErrors {
 public:
  enum class Effect : uint8_t {
    kNone,     // a library tries a feature, or creates what may exist
    kRoutine,  // a few are part of the protocol, such as MOVED, or come from health checks
    kFailure,
  };
  struct Occurrence {
    std::string_view code;
    const CommandRow* command = nullptr;  // null if it is not known
    std::string_view user = {}, client = {};
    bool has_run = false;  // otherwise nothing else counts its request
  };
  struct Entry {
    std::string code;
    const CommandRow* command;
    std::string user, last_client;
    Effect effect;
    LastMinute counts = {};
  };

  void Add(const CommandTable& commands, const Occurrence& error, int64_t now_us);

  const std::vector<Entry>& entries() const { return entries_; }
  // These include the entries that had to make way for others.
  const LastMinute& recent_failures() const { return recent_failures_; }
  int64_t failures() const { return failures_; }
  int64_t rejected_requests() const { return rejected_requests_; }

 private:
  Entry& EntryOf(const CommandTable& commands, const Occurrence& error, int64_t now_s);

  std::vector<Entry> entries_;
  LastMinute recent_failures_;
  int64_t failures_ = 0, rejected_requests_ = 0;
};

}  // namespace tessera
