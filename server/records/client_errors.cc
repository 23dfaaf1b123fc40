#include "server/records/client_errors.h"

#include <algorithm>

#include "server/rows/command_table.h"
#include "server/rows/upkeep.h"

namespace tessera {
namespace {

ClientErrors::Effect EffectOfError(const CommandTable& commands, const ClientErrors::Occurrence& error) {
  using enum ClientErrors::Effect;
  constexpr std::pair<std::string_view, ClientErrors::Effect> kEffects[] = {
      {"BUSYGROUP", kNone},   {"NOPROTO", kNone},      {"MOVED", kRoutine},    {"ASK", kRoutine},
      {"REDIRECT", kRoutine}, {"UNBLOCKED", kRoutine}, {"NOSCRIPT", kRoutine}, {kWatchFailure, kRoutine}};
  for (const auto& [code, effect] : kEffects)
    if (code == error.code) return effect;
  if (error.command == nullptr) return kFailure;
  // Libraries send CLIENT SETINFO and the like, and ignore the reply. Some send it before they log in.
  if (commands.FullName(*error.command).starts_with("client|")) return kNone;
  return IsUpkeep(commands, *error.command) ? kRoutine : kFailure;
}

}  // namespace

std::string_view CodeForStatus(std::string_view error) {
  constexpr size_t kCodeBytesMax = 31;
  const std::string_view word = error.substr(0, std::min(error.find(' '), kCodeBytesMax));
  return !word.empty() && word.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ_") == word.npos ? word : "ERR";
}

void ClientErrors::Add(const CommandTable& commands, const Occurrence& error, int64_t now_us) {
  const int64_t now_s = now_us / 1'000'000;
  Entry& entry = EntryOf(commands, error, now_s);
  entry.counts.Add(now_s, 1);
  entry.last_client = error.client;
  rejected_requests_ += error.has_run ? 0 : 1;
  if (entry.effect != Effect::kFailure) return;
  ++failures_;
  recent_failures_.Add(now_s, 1);
}

ClientErrors::Entry& ClientErrors::EntryOf(const CommandTable& commands, const Occurrence& error, int64_t now_s) {
  constexpr size_t kEntriesMax = 32, kNameBytesMax = 256;
  const std::string_view user = error.user.substr(0, kNameBytesMax);
  for (Entry& entry : entries_)
    if (entry.command == error.command && entry.code == error.code && entry.user == user) return entry;
  Entry added = {std::string(error.code), error.command, std::string(user), {}, EffectOfError(commands, error)};
  if (entries_.size() < kEntriesMax) return entries_.emplace_back(std::move(added));
  const auto rarest =
      std::ranges::min_element(entries_, {}, [&](const Entry& entry) { return entry.counts.Sum(now_s); });
  return *rarest = std::move(added);
}

}  // namespace tessera
