// The settings that CLUSTER APPLY shares, and the messages with which the nodes agree on them (agent.h). Values only.
// The entries may hold secrets, and this layer does not interpret them.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"
#include "cluster/base/voters.h"

namespace tessera::cluster::settings {

using Stamp = SettingsStamp;

inline constexpr size_t kStateBytesMax = 16 << 20;
inline constexpr size_t kRecentChanges = 64;

struct Entry {
  uint64_t version = 0;  // of the change that has set it
  std::string body;
  bool operator==(const Entry&) const = default;
};
using Entries = std::map<std::string, Entry, std::less<>>;

// The step from one state to the next.
struct Change {
  uint64_t id = 0;      // random
  bool forced = false;  // the keepers were gone, so all other nodes have decided it
  VoterList keepers;
  std::map<std::string, std::optional<std::string>, std::less<>> bodies;  // nothing: the entry is no longer shared
  bool operator==(const Change&) const = default;
};

struct State {
  Stamp stamp;
  VoterList keepers;  // Paxos's acceptors: a majority of them decides the next change
  Entries entries;
  std::vector<uint64_t> recent;  // the IDs of the last changes, the newest last

  void Apply(const Change& change);
  // The size that kStateBytesMax limits.
  size_t BytesAfter(const Change& change) const;
  bool operator==(const State&) const = default;
};

// One node's part in the decision on the change after its state.
struct Vote {
  Ballot promised, accepted_in;
  std::optional<Change> accepted;
  bool operator==(const Vote&) const = default;
};

// The contents of a node's file.
struct Saved {
  State state;
  Vote vote;
  std::vector<std::string> former_logins;  // of this node at other nodes, the newest first
  // For FUNCTION FLUSH and appendonly, whose effects outlast the process: the body that the node's files agree with.
  std::map<std::string, std::string, std::less<>> last_applied;
  bool operator==(const Saved&) const = default;
};

struct Request {
  // The numbers are sent to other nodes.
  enum class Kind : uint8_t {
    kPrepare = 0,  // promise `ballot`, if any, and check `change`, if any
    kAccept = 1,   // accept `change` in `ballot`
    kLearn = 2,    // `change`, if any, is decided
    kInspect = 3,  // report the entries that are not in effect
  };
  Kind kind = Kind::kLearn;
  NodeId receiver = {};  // another node may have its address by now
  Stamp base = {};       // the state that `ballot` and `change` follow
  Ballot ballot = {};
  std::optional<Change> change = {};
  std::optional<State> state = {};  // for a receiver that is behind; it takes this first

  bool asks_for_vote() const { return ballot != Ballot(); }
  bool operator==(const Request&) const = default;
};

struct Response {
  Stamp stamp;
  Vote vote = {};                   // empty unless it is on disk; only the answer to kPrepare has the accepted change
  uint64_t members = 0;             // a digest of the nodes that it knows
  std::optional<State> state = {};  // if it is ahead of a kPrepare
  std::string refusal = {};  // an error reply: it rejects the change, or cannot store its vote or apply the change
  std::vector<std::string> lacking = {};
  bool operator==(const Response&) const = default;
};

std::string Encode(const Saved& saved);
std::string Encode(const Request& request);
std::string Encode(const Response& response);
// False if the bytes are damaged, or of a later format.
bool Decode(std::string_view bytes, Saved& saved);
bool Decode(std::string_view bytes, Request& request);
bool Decode(std::string_view bytes, Response& response);

}  // namespace tessera::cluster::settings
