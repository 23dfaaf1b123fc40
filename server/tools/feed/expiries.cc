#include "server/tools/feed/expiries.h"

#include <algorithm>
#include <utility>

#include "cluster/base/text.h"
#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/tools/deployment/connection.h"
#include "server/tools/feed/metrics.h"

namespace tessera::tools {
namespace {

struct TtlCommand {
  enum class Form : uint8_t { kSet, kSetEx, kExpire, kRestore };
  std::string_view name;
  Form form;
  int64_t unit_ms = 1;
};
constexpr TtlCommand kTtlCommands[] = {{"set", TtlCommand::Form::kSet},
                                       {"setex", TtlCommand::Form::kSetEx, 1000},
                                       {"psetex", TtlCommand::Form::kSetEx},
                                       {"expire", TtlCommand::Form::kExpire, 1000},
                                       {"pexpire", TtlCommand::Form::kExpire},
                                       {"restore", TtlCommand::Form::kRestore},
                                       {"restore-asking", TtlCommand::Form::kRestore}};

// The size of the command if it lacks the option.
size_t IndexOfOption(const Words& command, size_t first, std::string_view option) {
  while (first < command.size() && !protocol::EqualsIgnoreCase(command[first], option)) ++first;
  return first;
}

}  // namespace

bool MakeExpiryAbsolute(std::string_view name, Words& command, int64_t unix_ms, std::string& storage) {
  const TtlCommand* rule = std::ranges::find(kTtlCommands, name, &TtlCommand::name);
  if (rule == std::end(kTtlCommands)) return false;
  const auto convert = [&](size_t index, int64_t unit_ms) {
    int64_t ttl = 0;
    if (index >= command.size() || !cluster::ParseNumber(command[index], ttl) || ttl <= 0) return false;
    storage = std::to_string(unix_ms + std::min(ttl, (INT64_MAX - unix_ms) / unit_ms) * unit_ms);
    command[index] = storage;
    return true;
  };
  switch (rule->form) {
    case TtlCommand::Form::kSet: {
      const size_t seconds = IndexOfOption(command, 3, "EX"),
                   option = std::min(seconds, IndexOfOption(command, 3, "PX"));
      if (!convert(option + 1, option == seconds ? 1000 : 1)) return false;
      command[option] = "PXAT";
      break;
    }
    case TtlCommand::Form::kSetEx:
      if (!convert(2, rule->unit_ms)) return false;
      command = {"SET", command[1], command[3], "PXAT", command[2]};
      break;
    case TtlCommand::Form::kExpire:
      if (!convert(2, rule->unit_ms)) return false;
      command[0] = "PEXPIREAT";
      break;
    case TtlCommand::Form::kRestore:
      if (IndexOfOption(command, 4, "ABSTTL") < command.size() || !convert(2, rule->unit_ms)) return false;
      command.emplace_back("ABSTTL");
  }
  return true;
}

Error ReadExpiries(Connection& connection, Expiries& expiries) {
  constexpr size_t kRequestBytes = 32 << 10;
  Error error;
  int db = 0;
  for (auto next = expiries.begin(); next != expiries.end() && !error;) {
    if (std::exchange(db, next->first.first) != next->first.first) {
      if (const Reply reply = connection.Call({"SELECT", std::to_string(db)}); reply.IsError())
        error = connection.Describe(reply);
      continue;
    }
    std::string request;
    auto entry = next;
    for (; next != expiries.end() && next->first.first == db && request.size() < kRequestBytes; ++next)
      protocol::AppendCommand({"PTTL", next->first.second}, &request);
    connection.Send(request);
    for (; entry != next; ++entry) {
      const Reply reply = connection.Read();
      const int64_t now_ms = UnixMs();
      if (!reply.IsError() && reply.integer >= 0) entry->second = now_ms + std::min(reply.integer, INT64_MAX - now_ms);
      const bool has_moved = IsErrorOf(reply.text, ErrorKind::kMoved, ErrorKind::kAsk);
      if (reply.IsError() && !has_moved) error = connection.Describe(reply);
    }
  }
  if (db != 0) connection.Call({"SELECT", "0"});
  return error;
}

}  // namespace tessera::tools
