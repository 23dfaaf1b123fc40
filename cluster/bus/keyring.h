// The cluster's secret as one node knows it, and which other nodes have proven that they know it too.
// core/addresses.cc describes the exchange. Values only.
#pragma once

#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/bus/secret.h"

namespace tessera::cluster {

class Keyring {
 public:
  const Secret& secret() const { return secret_; }
  // Proofs with these are accepted too. They are never sent.
  const std::vector<Secret>& former() const { return former_; }

  // Starts again with a new secret.
  void Draw(std::mt19937_64& random, Millis unix_ms);
  // The same for a soft CLUSTER RESET. The old cluster may still expect proofs, so its secret is kept for them.
  void DrawAndKeepOld(std::mt19937_64& random, Millis unix_ms);
  std::optional<Secret> SecretBeforeReset() const;
  void DropSecretBeforeReset();
  // Replaces the secret with an older one.
  void Adopt(const Secret& older);

  // A holder has proven itself at some time, and must do so again at a new address. The changes return whether Text()
  // has changed.
  bool IsHolder(const NodeId& id) const { return holders_.contains(id); }
  bool AddHolder(const NodeId& id) { return holders_.insert(id).second; }
  bool RemoveHolder(const NodeId& id) { return holders_.erase(id) != 0; }
  bool Forget(const NodeId& id);

  // Whether the node has proven itself with secret() to this process.
  bool IsUpToDate(const NodeId& id) const { return up_to_date_.contains(id); }
  void SetUpToDate(const NodeId& id, bool up_to_date);

  // A node has sent its secret.
  void OnOffer(const NodeId& id, const Secret& offered);
  std::optional<Secret> OlderOfferOf(const NodeId& id) const;

  // The content of the secret's file. Parse changes nothing if it returns false.
  std::string Text() const;
  bool Parse(std::string_view text);

 private:
  Secret secret_;
  std::vector<Secret> former_;
  std::set<NodeId> holders_, up_to_date_;
  std::map<NodeId, Secret> offered_;
};

}  // namespace tessera::cluster
