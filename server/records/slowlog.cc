#include "server/records/slowlog.h"

#include <fmt/format.h>

#include "server/base/clock.h"

namespace tessera {

void SlowLog::Add(Kind kind, std::span<const std::string_view> argv, int64_t unix_s, int64_t amount,
                  std::string_view peer, std::string_view client_name, SecretArguments secrets, int64_t max_len) {
  Entry entry{Of(kind).next_id++, unix_s, UnixUs(), amount, {}, std::string(peer), std::string(client_name)};
  const size_t shown = std::min(argv.size(), limits_.arguments);
  for (size_t i = 0; i < shown; ++i) {
    if (shown != argv.size() && i == shown - 1) {
      entry.argv.push_back(fmt::format("... ({} more arguments)", argv.size() - shown + 1));
    } else if (secrets.contains(i)) {
      entry.argv.emplace_back(kBlottedOut);
    } else if (argv[i].size() > limits_.argument_bytes) {
      entry.argv.push_back(fmt::format("{}... ({} more bytes)", argv[i].substr(0, limits_.argument_bytes),
                                       argv[i].size() - limits_.argument_bytes));
    } else {
      entry.argv.emplace_back(argv[i]);
    }
  }
  Of(kind).entries.push_front(std::move(entry));
  Trim(kind, max_len);
}

}  // namespace tessera
