#include "server/cluster/settings/differences.h"

#include <fmt/format.h>

#include <cstring>

#include "cluster/bus/message.h"
#include "cluster/membership/quorum.h"
#include "server/config/options.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

// The same on all nodes.
uint64_t PublicDigest(std::string_view text) {
  uint64_t digest = 0;
  std::memcpy(&digest, cluster::AuthenticationCode(cluster::Secret(), text).data(), sizeof digest);
  return digest;
}

std::string UniformOptionsWithout(const config::Options& options, std::string_view left_out) {
  std::string text;
  for (const config::Option& option : options.definitions()) {
    if ((option.flags & config::kUniform) == 0 || option.name == left_out) continue;
    std::string value = config::OptionText(options.config(), option);
    // 0.5.0 computes the digest so, and a node must not differ from it during an upgrade.
    if (option.name == "cluster-voters" && value == "auto") value = "primaries";
    text += fmt::format("{}{}={}", text.empty() ? "" : ",", option.name, value);
  }
  return text;
}

// 0.5.0 leaves the usual `databases` out of the digest, and a node must not differ from it during an upgrade.
bool HasUsualDatabases(const config::Config& config) {
  constexpr int64_t kDefault = 16;
  return config.databases ==
         (config.cluster_enabled && config.cluster_databases > 1 ? config.cluster_databases : kDefault);
}

}  // namespace

void Differences::Describe(const cluster::Core& core, const shared::Entries& entries, cluster::SettingsReport& report) {
  const uint64_t key = core.SecretDigest("key");
  std::string default_user = users_.default_user()->Text();
  if (key != key_ || users_.changes() != changes_ || default_user != default_user_) {
    // A public digest of a password's hash would let its readers test guesses.
    std::string rules;
    uint64_t passwords = 0;
    for (const auto& [name, user] : users_.all()) {
      const std::string text = user->Text();
      rules += fmt::format("\n{} {}", name, user->password_hashes().size());
      for (const std::string_view rule : protocol::SplitWords(text, " ")) {
        if (rule.starts_with('#')) {
          passwords += core.SecretDigest(name + std::string(rule));
        } else {
          rules.append(" ").append(rule);
        }
      }
    }
    rules_ = PublicDigest(rules);
    passwords_ = passwords;
    changes_ = users_.changes();
    key_ = key;
    default_user_ = std::move(default_user);
  }
  report.users = rules_;
  report.passwords = passwords_;
  report.key = key_;
  report.functions = keyspace_.functions().digest();

  std::string options = UniformOptionsWithout(options_, HasUsualDatabases(options_.config()) ? "databases" : "");
  const std::string first = shared::EntryName(shared::kOption, "");
  for (auto next = entries.lower_bound(first); next != entries.end() && next->first.starts_with(first); ++next) {
    const config::Option* option = options_.Find(shared::OwnName(next->first));
    // A share of the memory gives each node a value of its own.
    if (option != nullptr && (option->flags & config::kSensitive) == 0 && !next->second.body.ends_with('%'))
      options += "," + config::OptionText(options_.config(), *option);
  }
  report.options = PublicDigest(options);
}

Differences::Counts Differences::Count(const cluster::Core& core) {
  Counts counts;
  const cluster::SettingsReport own = core.me().settings.value_or(cluster::SettingsReport());
  for (const auto& [id, node] : core.nodes()) {
    if (!node.settings || (node.abilities & cluster::kSharesSettings) == 0 || !IsReachable(node)) continue;
    const cluster::SettingsReport& other = *node.settings;
    // Nodes behind address translation have no common secret, so their passwords cannot be compared.
    counts.users += other.users != own.users || (other.key == own.key && other.passwords != own.passwords) ? 1 : 0;
    if (core.options().group.witness || (node.abilities & cluster::kWitness) != 0) continue;
    counts.options += other.options != own.options ? 1 : 0;
    // A node without slots gets its functions with its first slots, or from its primary.
    const auto has_data = [&core](const cluster::NodeView& holder) {
      const cluster::NodeView* primary = IsReplica(holder) ? core.Find(holder.primary.view()) : &holder;
      return primary != nullptr && primary->slot_count > 0;
    };
    counts.functions += has_data(node) && has_data(core.me()) && other.functions != own.functions ? 1 : 0;
  }
  return counts;
}

std::string Differences::UniformOptions() const { return UniformOptionsWithout(options_, ""); }

}  // namespace tessera
