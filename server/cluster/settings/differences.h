// Finds out whether the nodes differ in their users, functions or options, by digests that they report on the bus. This
// works without CLUSTER APPLY too. Owned by SettingsShell; loop thread.
#pragma once

#include <cstdint>
#include <string>

#include "cluster/core.h"
#include "server/cluster/settings/entries.h"

namespace tessera {

namespace config {
class Options;
}
namespace store {
class Keyspace;
}

class Differences {
 public:
  Differences(const acl::Users& users, const config::Options& options, store::Keyspace& keyspace)
      : users_(users), options_(options), keyspace_(keyspace) {}

  // Sets the digests of the report.
  void Describe(const cluster::Core& core, const shared::Entries& entries, cluster::SettingsReport& report);

  // How many reachable nodes differ from this one.
  struct Counts {
    int users = 0, functions = 0, options = 0;
  };
  static Counts Count(const cluster::Core& core);
  // "name=value,..." for the options that should be the same on all nodes.
  std::string UniformOptions() const;

 private:
  const acl::Users& users_;
  const config::Options& options_;
  store::Keyspace& keyspace_;
  // The digests of the users, and what they were made from.
  uint64_t rules_ = 0, passwords_ = 0;
  uint64_t changes_ = 0, key_ = 0;
  std::string default_user_;
};

}  // namespace tessera
