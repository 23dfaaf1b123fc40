#include "server/proxy/wire.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cluster/base/text.h"
#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/clients/held_requests.h"
#include "server/cluster/shards/wire.h"
#include "server/execution/draws.h"
#include "server/execution/route.h"
#include "server/replication/copy/target_state.h"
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
  std::string push = protocol::EncodeCommand(words);
  push[0] = '>';
  return push;
}

std::string PeerState::Encode() const {
  return EncodePush({"state", has_clients ? "1" : "0", std::to_string(publishing), std::to_string(imported_keys),
                     std::to_string(missing_shards)});
}

PeerState PeerState::Parse(Argv numbers) {
  return {numbers[0] != "0", NumberIn(numbers[1]), NumberIn(numbers[2]), NumberIn(numbers[3])};
}

std::string EncodeDraws(const Draws& draws) {
  return fmt::format("{} {} {} {}", draws.seed, draws.first_lua_state.value_or(0), draws.first_time_us,
                     draws.commands_in_place);
}

std::shared_ptr<Draws> ParseDraws(std::string_view text) {
  const std::vector<std::string_view> numbers = cluster::Split(text, ' ', /*skip_empty=*/false);
  if (numbers.size() < 4 || NumberIn(numbers[2]) > INT64_MAX) return nullptr;
  Draws draws = {NumberIn(numbers[0]), NumberIn(numbers[1]), static_cast<int64_t>(NumberIn(numbers[2])),
                 NumberIn(numbers[3])};
  draws.Rewind();
  return std::make_shared<Draws>(draws);
}

std::string DigestOfSlots(const cluster::SlotSet& slots) {
  return std::to_string(store::HashKey(shards::EncodeSlots(slots), 0));
}

const CommandRow* FindExecutable(const CommandTable& commands, Argv argv) {
  return ExecutableRow(commands.Find(argv), argv.size());
}

uint64_t NumberIn(std::string_view text) { return protocol::ParseUint64(text).value_or(0); }

bool IsAmong(std::string_view word, std::string_view words) {
  return words.find(word) != std::string_view::npos &&
         std::ranges::count(cluster::Split(words, ' ', /*skip_empty=*/false), word) != 0;
}

Refusal RefusalIn(std::string_view error) {
  if (error == kSkippedError) return Refusal::kSkipped;
  if (error == kCrossShardError) return Refusal::kCrossShard;
  if (IsOverdueError(error)) return Refusal::kOverdue;
  switch (KindOfError(error)) {
    case ErrorKind::kMoved:
      return Refusal::kMoved;
    case ErrorKind::kAsk:
      return Refusal::kAsk;
    case ErrorKind::kTryAgain:
      return Refusal::kTryAgain;
    case ErrorKind::kNoScript:
      return Refusal::kNoScript;
    case ErrorKind::kClusterDown:
    case ErrorKind::kLoading:
    case ErrorKind::kMasterDown:
    case ErrorKind::kRoleChanged:
      return Refusal::kUnavailable;
    case ErrorKind::kReadOnly:  // no node of a read-only copy would accept the write
      return error.starts_with(copy::kReadOnlyError) ? Refusal::kNone : Refusal::kUnavailable;
    default:
      return Refusal::kNone;
  }
}

}  // namespace tessera::proxy
