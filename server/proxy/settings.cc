// Changes of users, options, scripts and functions. One shard runs them as CLUSTER APPLY does.
//
// Such a change takes several disk syncs on every node. Many programs load their scripts and functions whenever they
// connect, so a load that would change nothing is answered without it.
#include <algorithm>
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

void SendSetting(const Request& request, bool shares) {
  Part part = BeginPartForAnyShard(request);
  part.writes = true;
  if (shares) AppendDirective(part.request, Directive::kShare);
  SendWhole(request, std::move(part));
}

}  // namespace

bool HasSharedLibrary(Services& services, std::string_view code) {
  std::string error;
  const std::string name = FunctionLibraries::NameIn(code, &error);
  const std::string *own = services.scripts.functions().CodeOf(name),
                    *body = SharedBody(services, shared::kFunction, name);
  return own != nullptr && body != nullptr && *own == *body && *body == FunctionLibraries::WithPlainName(code);
}

void ShareSetting(const Request& request) { SendSetting(request, true); }

void ShareOptions(const Request& request) {
  Services& services = request.client.services();
  std::vector<std::string_view> argv(request.argv.begin(), request.argv.end());
  std::optional<std::string_view> password;
  bool is_shape = true, sets_masterauth = false;
  for (size_t i = 2; i + 1 < argv.size(); i += 2) {
    const config::Option* option = services.options.Find(argv[i]);
    // This node refuses it as one server would.
    if (option == nullptr || (option->flags & config::kImmutable) != 0)
      return request.client.RunHereNow(request.row, request.argv);
    is_shape &= option->name == "cluster-shards" || option->name == "cluster-replicas-per-shard";
    sets_masterauth |= option->name == "masterauth";
    if (option->name == "requirepass") password = argv[i + 1];
  }
  // The nodes log in to each other with the same password.
  if (password && !sets_masterauth && argv.size() % 2 == 0 &&
      (services.config.masteruser.empty() || services.config.masteruser == "default"))
    argv.insert(argv.end(), {"masterauth", *password});
  // The declared shape spreads by itself.
  SendSetting({request.client, request.row, argv}, !is_shape);
}

// EVALSHA brings the script to a shard that has lost it.
void ShareScript(const Request& request) {
  Services& services = request.client.services();
  const std::string digest = Scripts::DigestOf(request.argv[2]);
  if (SharedBody(services, shared::kScript, digest) == nullptr || !services.scripts.Has(digest) ||
      services.scripts.running().active())
    return ShareSetting(request);
  request.client.RunHereNow(request.row, request.argv);
}

// A command on the data port may have replaced the library on one shard, so all are asked.
void ShareLibrary(const Request& request) {
  const std::string_view code = request.argv.back();
  if (request.argv.size() != 4 || !protocol::EqualsIgnoreCase(request.argv[2], "REPLACE") ||
      !HasSharedLibrary(request.client.services(), code) || request.client.proxy().links().HasUnreachableShard())
    return ShareSetting(request);
  std::vector<Part> parts = BeginPartsForShards(request);
  for (Part& part : parts) {
    part.writes = false;
    AppendQuestion(part.request, Directive::kHasLibrary, {code});
  }
  request.client.queue().Add(
      std::move(parts), [kept = std::make_shared<KeptRequest>(request)](std::span<Part> answers) {
        if (!std::ranges::all_of(answers, [](const Part& part) { return part.reply == kYes; }))
          return ShareSetting(kept->request);
        std::string error;
        kept->request.client.session().reply.Bulk(FunctionLibraries::NameIn(kept->views.back(), &error));
      });
}

}  // namespace tessera::proxy
