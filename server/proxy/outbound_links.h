// The entry node's links to all nodes of the cluster, itself included, and its table of the slots' owners.
//
// A link goes to the other node's client port. It logs in with masteruser and masterauth, proves the cluster's secret
// (server/cluster/forwarding.h), and then becomes a Channel. Owned by Proxy; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/cluster/cluster_shell.h"
#include "server/cluster/forwarding.h"
#include "server/net/peer_connection.h"
#include "server/proxy/channel.h"
#include "server/proxy/wire.h"

namespace tessera::proxy {

class InboundLinks;

struct OutboundLink : std::enable_shared_from_this<OutboundLink> {
  bool is_up() const { return channel != nullptr; }
  bool owns_slots() const { return first_slot >= 0; }
  bool is_too_old() const { return failure == kTooOld; }  // it runs Redis or Valkey; only while it is down
  // Whether a probe has had no answer for so long. The link must be up.
  bool IsSilentFor(int64_t ms) const {
    return silence.is_probed && silence.ms >= ms && silence.received_bytes == channel->received_bytes();
  }
  static constexpr std::string_view kTooOld = "it does not support proxy-port";

  cluster::NodeId id, shard;
  std::string address;  // for messages
  bool is_local = false;
  uint64_t route_share = 0;  // random, so that the sums of different sets of links differ
  cluster::SlotSet slots;
  int first_slot = -1;

  std::shared_ptr<Channel> channel;
  std::string run_id;  // of the process that it last reached
  PeerState peer;      // as that process has last reported it
  // ---- for LinkMonitor
  struct Silence {
    uint64_t received_bytes = 0;  // of the channel, when it began
    int64_t ms = 0;               // since the probe, if there is one
    bool is_probed = false, wants_probe = false;
    bool is_awaited = false;  // by a request, since the last check
  } silence;
  int64_t suspected_ms = 0;  // on the bus
  // ---- while it is down
  std::unique_ptr<PeerConnection> handshake;
  std::string failure = "it is not connected yet";
  int64_t down_since_ms = 0, next_attempt_ms = 0;
  int refusals = 0;  // in a row, by the other node's configuration or version
};

class OutboundLinks {
 public:
  struct Events {
    std::function<void()> wake;  // must lead to a call of Flush
    // `was_cut_off`: the same process was reached before.
    std::function<void(OutboundLink& link, bool was_cut_off)> up;
  };
  OutboundLinks(EventLoop& loop, Services& services, InboundLinks& inbound, Events events)
      : loop_(loop), services_(services), inbound_(inbound), events_(std::move(events)) {}

  // Follows the cluster's slot map. It does not open or close links.
  void Refresh() {
    if (services_.cluster->routing_version() != routing_version_) ReadSlots();
  }
  // Grows when a slot has changed its owner.
  uint64_t version() const { return version_; }
  OutboundLink* OwnerOf(int slot) const { return owners_[static_cast<size_t>(slot)]; }  // null: none
  OutboundLink* Find(std::string_view id) const;
  const std::map<cluster::NodeId, std::shared_ptr<OutboundLink>>& all() const { return links_; }
  // A slot of this node, or else of a reachable primary that `choice` selects.
  int AnySlot(uint64_t choice) const;

  bool HasUnreachableShard() const;
  // Whether a request need not wait, because the link or the cluster has been down for proxy-timeout already.
  bool IsGivenUp(const OutboundLink* link) const;
  // Keys that a migration has split come together when it ends. A request waits for that while keys keep moving. The
  // first call sets `since_ms`, which is 0 before.
  bool HasMigrationStalled(int64_t& since_ms) const;
  void OnKeysMoved() { keys_moved_ms_ = loop_.now().mono_ms(); }

  // Whether Cron can wait for a second, because the cluster and all links are up.
  bool is_idle() const;
  void Cron();
  void Flush();
  void FlushLocal();
  bool has_work() const;
  void CloseAll();

 private:
  void ReadSlots();
  void Connect(OutboundLink& link, const cluster::NodeView& node);
  void Prove(OutboundLink& link, const std::string& challenge);
  void OpenChannel(OutboundLink& link);
  void OnConnected(OutboundLink& link, const std::string& run_id);
  void OnFailure(OutboundLink& link, const std::string& reason, bool is_refusal = false);
  void Close(OutboundLink& link, const std::string& reason);

  EventLoop& loop_;
  Services& services_;
  InboundLinks& inbound_;
  const Events events_;
  std::map<cluster::NodeId, std::shared_ptr<OutboundLink>> links_;
  std::weak_ptr<Channel> local_;
  std::vector<OutboundLink*> owners_ = std::vector<OutboundLink*>(cluster::kSlotCount);
  uint64_t routing_version_ = UINT64_MAX, version_ = 0;
  int64_t cluster_down_since_ms_ = 0;  // 0: it is up
  int64_t keys_moved_ms_ = 0;
  bool all_are_up_ = false;
};

}  // namespace tessera::proxy
