#include "server/proxy/script_cache.h"

#include <algorithm>
#include <utility>

#include "server/base/clock.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/proxy/events.h"
#include "server/proxy/inbound_links.h"
#include "server/scripting/scripts.h"

namespace tessera::proxy {

template <typename Arguments>
void ScriptCache::AddMissing(const CommandRow& row, const Arguments& argv, std::vector<std::string>& missing) const {
  constexpr size_t kDigestBytes = 40;
  const auto add = [&](std::string_view digest) {
    if (digest.size() == kDigestBytes && !scripts_.Has(digest)) missing.emplace_back(digest);
  };
  if (row.is_forwarded_as(Forwarding::kScriptDigest)) add(argv[1]);
  if (row.is_forwarded_as(Forwarding::kReadsScripts)) std::for_each(argv.begin() + 2, argv.end(), add);
}

std::vector<std::string> ScriptCache::MissingFor(const Session& session, const CommandRow& row, Argv argv) const {
  std::vector<std::string> missing;
  AddMissing(row, argv, missing);
  if (row.is_forwarded_as(Forwarding::kExec))
    for (const QueuedCommand& command : session.transaction.commands) AddMissing(*command.row, command.argv, missing);
  std::ranges::sort(missing);
  missing.erase(std::unique(missing.begin(), missing.end()), missing.end());
  return missing;
}

std::string ScriptCache::Encode(Directive directive, std::vector<std::string_view> arguments) const {
  const std::string flush = std::to_string(latest_flush_);
  arguments.insert(arguments.begin(), flush);
  std::string bytes;
  AppendDirective(bytes, directive, arguments);
  return bytes;
}

std::string ScriptCache::Encode(const Lookup& lookup) const {
  return Encode(Directive::kFindScripts, {lookup.digests.begin(), lookup.digests.end()});
}

void ScriptCache::Fetch(std::vector<std::string> digests, std::function<void()> done) {
  const auto lookup = lookups_.insert(lookups_.end(), Lookup{std::move(digests), std::move(done)});
  events_.SendToOthers(Encode(*lookup));
  events_.AfterSync([this, lookup] {
    if (lookup->done) lookup->done();
    lookups_.erase(lookup);
  });
}

void ScriptCache::SpreadLoad(std::string_view code) {
  events_.SendToOthers(Encode(Directive::kLoadScript, {code}));
  ++unconfirmed_loads_;
  events_.AfterSync([this] { --unconfirmed_loads_; });
}

void ScriptCache::SpreadFlush() {
  // With the time, the number also exceeds those that this node has missed.
  latest_flush_ = std::max(latest_flush_ + 1, static_cast<uint64_t>(UnixUs()));
  events_.SendToOthers(Encode(Directive::kLatestFlush));
}

void ScriptCache::OnLinkUp(const OutboundLink& link, bool was_cut_off) {
  events_.SendTo(link, Encode(was_cut_off ? Directive::kLatestFlush : Directive::kFirstFlush));
  for (const Lookup& lookup : lookups_) events_.SendTo(link, Encode(lookup));
}

bool ScriptCache::Obey(InboundLink& link, Directive directive, Argv arguments) {
  if (arguments.empty()) return false;
  const uint64_t flush = NumberIn(arguments[0]);
  if (directive == Directive::kFirstFlush && latest_flush_ == 0) {
    latest_flush_ = flush;  // it was before this process joined
  } else if (directive == Directive::kFirstFlush || directive == Directive::kLatestFlush) {
    CatchUp(flush);
  } else if (directive == Directive::kLoadScript && arguments.size() == 2) {
    OnScript(flush, arguments[1], /*is_loaded=*/true);
  } else if (directive == Directive::kFindScripts) {
    CatchUp(flush);
    SendScripts(link, arguments.subspan(1));
  } else {
    return false;
  }
  return true;
}

void ScriptCache::SendScripts(InboundLink& link, Argv digests) {
  if (is_flush_due_) return;
  for (const std::string_view digest : digests)
    if (const std::string* code = scripts_.CodeOf(digest))
      link.PushAtOnce(
          EncodePush({"script", std::to_string(latest_flush_), *code, scripts_.IsLoaded(digest) ? "1" : "0"}));
}

void ScriptCache::OnScript(uint64_t flush, std::string_view code, bool is_loaded) {
  CatchUp(flush);
  // The interpreter cannot compile during a slow script. This node requests the code again when it needs it.
  if (flush < latest_flush_ || scripts_.running().active()) return;
  if (std::string ignored; is_loaded) {
    scripts_.Load(code, &ignored);
  } else {
    scripts_.Remember(code);
  }
  for (auto& [digests, done] : lookups_) {
    while (!digests.empty() && scripts_.Has(digests.back())) digests.pop_back();
    if (digests.empty() && done) std::exchange(done, nullptr)();
  }
}

void ScriptCache::CatchUp(uint64_t flush) {
  is_flush_due_ |= flush > latest_flush_;
  latest_flush_ = std::max(latest_flush_, flush);
  FlushIfDue();
}

void ScriptCache::FlushIfDue() {
  if (!is_flush_due_ || scripts_.running().active()) return;
  is_flush_due_ = false;
  scripts_.Flush();
  // Only a shared flush removes the scripts of CLUSTER APPLY.
  std::string ignored;
  for (const auto& [name, entry] : cluster_.settings().state().entries)
    if (shared::IsOfKind(name, shared::kScript)) scripts_.Load(entry.body, &ignored);
}

}  // namespace tessera::proxy
