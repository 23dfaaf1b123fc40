#include "server/proxy/wire.h"

#include <algorithm>
#include <utility>

#include "protocol/ascii.h"
#include "protocol/request_writer.h"
#include "server/replication/copy/target_state.h"
#include "server/shards/wire.h"
#include "server/store/hash.h"

namespace tessera::proxy {

void AppendDirective(std::string& out, Directive directive, Argv arguments) {
  const char letter = static_cast<char>(directive);
  protocol::AppendNumberLine('*', 2 + arguments.size(), &out);
  protocol::AppendWord("", &out);
  protocol::AppendWord({&letter, 1}, &out);
  for (const std::string_view argument : arguments) protocol::AppendWord(argument, &out);
}

void AppendQuestion(std::string& out, Directive question, std::initializer_list<std::string_view> arguments) {
  AppendDirective(out, question, arguments);
  protocol::AppendCommand({"PING"}, &out);
}

std::string EncodePush(Argv words) {
  std::string push;
  protocol::AppendCommand(words, &push);
  push[0] = '>';
  return push;
}

std::string DigestOfSlots(const cluster::SlotSet& slots) {
  return std::to_string(store::HashKey(shards::EncodeSlots(slots), 0));
}

const CommandRow* FindExecutable(const CommandTable& commands, Argv argv) {
  return ExecutableRow(commands.Find(argv), argv.size());
}

uint64_t NumberIn(std::string_view text) { return protocol::ParseUint64(text).value_or(0); }

bool IsAmong(std::string_view word, std::string_view words) {
  return words.find(word) != std::string_view::npos && std::ranges::count(protocol::SplitFields(words, ' '), word) != 0;
}

Refusal RefusalIn(std::string_view error) {
  using enum Refusal;
  constexpr std::pair<std::string_view, Refusal> kCodes[] = {{"MOVED", kMoved},          {"ASK", kAsk},
                                                             {"TRYAGAIN", kTryAgain},    {"CLUSTERDOWN", kUnavailable},
                                                             {"LOADING", kUnavailable},  {"MASTERDOWN", kUnavailable},
                                                             {"READONLY", kUnavailable}, {"NOSCRIPT", kNoScript},
                                                             {kSkippedError, kSkipped}};
  if (error.starts_with(copy::kReadOnlyError)) return kNone;  // no other node would accept the write
  // The primary has become a replica.
  if (error.starts_with("UNBLOCKED force")) return kUnavailable;
  const std::string_view code = error.substr(0, error.find(' '));
  for (const auto& [known, refusal] : kCodes)
    if (code == known) return refusal;
  return kNone;
}

}  // namespace tessera::proxy
