// Changes of users, options and functions. One shard runs them as CLUSTER APPLY does.
//
// Such a change takes several disk syncs on every node. Many programs load their functions whenever they connect, so a
// load that would change nothing is answered without it. Scripts take the cheaper way of script_cache.h.
#include <algorithm>
#include <cassert>
#include <utility>

#include "protocol/ascii.h"
#include "protocol/request_writer.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/config/option.h"
#include "server/config/options.h"
#include "server/proxy/forwarding.h"
#include "server/proxy/proxy.h"
#include "server/scripting/scripts.h"

namespace tessera::proxy {
namespace {

const std::string* SharedBody(Services& services, shared::Kind kind, std::string_view name) {
  return shared::BodyOf(services.cluster->settings().state().entries, kind, name);
}

// Any node can share users and options, so they do not depend on a primary that may be slow. Functions need one.
Part BeginPartForSetting(const Request& request) {
  OutboundLinks& links = request.client.proxy().links();
  links.Refresh();
  OutboundLink* own = links.Find(request.client.services().cluster->core().self().view());
  if (request.row.can_write() || own == nullptr || own->owns_slots()) return BeginPartForAnyShard(request);
  Part part = BeginPart(request, -1);
  part.node = own->shared_from_this();
  return part;
}

void SendSetting(const Request& request, bool shares) {
  Part part = BeginPartForSetting(request);
  part.writes = true;
  if (shares) AppendDirective(part.request, Directive::kShare);
  SendWhole(request, std::move(part));
}

// Runs the command on this node, and calls `spread` if it succeeds. The reply waits until the other nodes have received
// what that has sent.
void ChangeScripts(const Request& request, const std::function<void()>& spread) {
  Client& client = request.client;
  assert(client.queue().empty());
  client.queue().Add(Part());
  const uint64_t errors = client.session().reply.error_count();
  client.RunHereNow(request.row, request.argv);
  if (client.session().reply.error_count() == errors) spread();
  client.proxy().events().AfterSync([&client, alive = client.lifetime()] {
    if (!alive.expired()) client.queue().EndHold();
  });
}

void ReplaceLibrary(const Request& request) {
  Proxy& proxy = request.client.proxy();
  Part part = BeginPartForSetting(request);
  part.writes = true;
  AppendDirective(part.request, Directive::kShare);
  protocol::AppendCommand(request.argv, &part.request);
  const auto load = proxy.library_loads().Begin(proxy.loop(), Scripts::DigestOf(request.argv.back()));
  request.client.queue().Add({std::move(part)}, [&session = request.client.session(), load](std::span<Part> answered) {
    session.out.Append(answered[0].reply);
  });
}

// A command on the data port may have replaced the library on one shard, so all are asked.
void ReplaceLibraryIfDifferent(const Request& request) {
  const std::string_view code = request.argv.back();
  if (!HasSharedLibrary(request.client.services(), code) || request.client.proxy().links().HasUnreachableShard())
    return ReplaceLibrary(request);
  std::vector<Part> parts = BeginPartsForShards(request);
  for (Part& part : parts) {
    part.writes = false;
    AppendQuestion(part.request, Directive::kHasLibrary, {code});
  }
  request.client.queue().Add(
      std::move(parts), [kept = std::make_shared<KeptRequest>(request)](std::span<Part> answers) {
        if (!std::ranges::all_of(answers, [](const Part& part) { return part.reply == kYes; }))
          return ReplaceLibrary(kept->request);
        std::string error;
        kept->request.client.session().reply.Bulk(FunctionLibraries::NameIn(kept->views.back(), &error));
      });
}

}  // namespace

bool HasSharedLibrary(Services& services, std::string_view code) {
  std::string error;
  const std::string name = FunctionLibraries::NameIn(code, &error);
  const std::string *own = services.scripts.functions().CodeOf(name),
                    *body = SharedBody(services, shared::kFunction, name);
  return own != nullptr && body != nullptr && *body == code &&
         (*own == code || *own == FunctionLibraries::WithPlainName(code)) &&
         !services.scripts.functions().IsUnusable(name);
}

void ShareSetting(const Request& request) { SendSetting(request, true); }

void ShareOptions(const Request& request) {
  Services& services = request.client.services();
  bool is_shape = true;
  for (size_t i = 2; i + 1 < request.argv.size(); i += 2) {
    const config::Option* option = services.options.Find(request.argv[i]);
    // This node refuses it as one server would.
    if (option == nullptr || (option->flags & config::kImmutable) != 0)
      return request.client.RunHereNow(request.row, request.argv);
    is_shape &= option->name == "cluster-shards" || option->name == "cluster-replicas-per-shard";
  }
  // The declared shape spreads by itself.
  SendSetting(request, !is_shape);
}

void ShareScript(const Request& request) {
  Client& client = request.client;
  Services& services = client.services();
  ScriptCache& cache = client.proxy().script_cache();
  const bool is_new = !services.scripts.IsLoaded(Scripts::DigestOf(request.argv[2]));
  if (!is_new && !cache.is_spreading()) return client.RunHereNow(request.row, request.argv);
  ChangeScripts(request, [&] {
    if (is_new) cache.SpreadLoad(request.argv[2]);
  });
}

void ShareScriptFlush(const Request& request) {
  Proxy& proxy = request.client.proxy();
  const bool has_stored_scripts =
      std::ranges::any_of(proxy.services().cluster->settings().state().entries,
                          [](const auto& entry) { return shared::IsOfKind(entry.first, shared::kScript); });
  if (has_stored_scripts) return ShareSetting(request);
  ChangeScripts(request, [&proxy] { proxy.script_cache().SpreadFlush(); });
}

void ShareLibrary(const Request& request) {
  if (request.argv.size() != 4 || !protocol::EqualsIgnoreCase(request.argv[2], "REPLACE")) return ShareSetting(request);
  Client& client = request.client;
  const auto load = client.proxy().library_loads().Find(Scripts::DigestOf(request.argv.back()));
  if (load == nullptr) return ReplaceLibraryIfDifferent(request);
  client.queue().Add(
      {Part{.muted = client.session().muted()}},
      [kept = std::make_shared<KeptRequest>(request)](std::span<Part>) { ReplaceLibraryIfDifferent(kept->request); });
  load->CallAfterwards([&client, alive = client.lifetime()] {
    if (!alive.expired()) client.queue().EndHold();
  });
}

}  // namespace tessera::proxy
