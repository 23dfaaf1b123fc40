#include "server/proxy/session_state.h"

#include <vector>

#include "server/execution/tracking.h"

namespace tessera::proxy {
namespace {

// The tracking mode is left out if tracking is off. The prefixes follow it.
enum StateField : uint8_t { kId, kUser, kPeer, kLocal, kName, kDb, kProtocol, kFlags, kTrackingMode, kPrefixes };

constexpr std::pair<char, bool Session::*> kFlagLetters[] = {
    {'e', &Session::no_evict}, {'T', &Session::no_touch}, {'I', &Session::import_source}, {'v', &Session::of_valkey}};
constexpr char kNoLoopLetter = 'n';

}  // namespace

std::string EncodeState(const Session& client) {
  std::vector<std::string> fields = {std::to_string(client.id),
                                     client.user->name(),
                                     client.peer,
                                     client.local,
                                     client.name,
                                     std::to_string(client.db),
                                     std::to_string(client.reply.version()),
                                     ""};
  for (const auto& [letter, flag] : kFlagLetters)
    if (client.*flag) fields[kFlags] += letter;
  if (const ClientTracking* tracking = client.tracking.get()) {
    if (tracking->no_loop) fields[kFlags] += kNoLoopLetter;
    fields.push_back(std::to_string(static_cast<int>(tracking->mode)));
    fields.insert(fields.end(), tracking->prefixes.begin(), tracking->prefixes.end());
  }
  std::string directive;
  AppendDirective(directive, Directive::kState, std::vector<std::string_view>(fields.begin(), fields.end()));
  return directive;
}

void CopyState(const Session& from, Session& to) {
  to.user = from.user;
  to.peer = from.peer;
  to.local = from.local;
  to.name = from.name;
  to.db = from.db;
  to.reply.set_version(from.reply.version());
  for (const auto& [letter, flag] : kFlagLetters) to.*flag = from.*flag;
}

bool ApplyState(Services& services, Argv state, Session& forwarded, std::string& user) {
  if (state.size() < kTrackingMode || NumberIn(state[kId]) == 0 || NumberIn(state[kDb]) > INT32_MAX) return false;
  const auto has = [state](char letter) { return state[kFlags].find(letter) != std::string_view::npos; };
  forwarded.forwarded_for = NumberIn(state[kId]);
  user = state[kUser];
  forwarded.peer = state[kPeer];
  forwarded.local = state[kLocal];
  forwarded.name = state[kName];
  forwarded.db = static_cast<int>(NumberIn(state[kDb]));
  forwarded.reply.set_version(state[kProtocol] == "3" ? 3 : 2);
  for (const auto& [letter, flag] : kFlagLetters) forwarded.*flag = has(letter);
  if (state.size() == kTrackingMode) {
    services.tracking.Stop(forwarded);
    return true;
  }
  ClientTracking tracking = {.mode = static_cast<ClientTracking::Mode>(NumberIn(state[kTrackingMode])),
                             .no_loop = has(kNoLoopLetter)};
  for (const std::string_view prefix : state.subspan(kPrefixes)) tracking.prefixes.emplace(prefix);
  services.tracking.Start(forwarded, std::move(tracking));
  return true;
}

}  // namespace tessera::proxy
