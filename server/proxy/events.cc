#include "server/proxy/events.h"
#include "server/clients/monitors.h"

#include <algorithm>
#include <utility>

#include "server/clients/clients.h"
#include "server/cluster/bus/bus.h"
#include "server/execution/execution_unit.h"
#include "server/execution/server_state.h"
#include "server/execution/tracking.h"
#include "server/proxy/proxy.h"

namespace tessera::proxy {
namespace {

// A node that takes longer to confirm a subscription, or to accept its first link, only misses it in its counts.
constexpr int64_t kSyncPatienceMs = 1000;
// A node without slots rarely has a script that no other has.
constexpr int64_t kReplicaPatienceMs = 200;

// 0 if there is none.
cluster::LinkId BusLinkTo(const Services& services, const cluster::NodeId& id) {
  const cluster::NodeView* node = services.cluster->core().Find(id.view());
  return node != nullptr && node->outbound_connected ? node->outbound : 0;
}

}  // namespace

// The first stream of an outbound link.
class Events::Feed final : public Channel::Stream {
 public:
  Feed(Events& events, OutboundLink& link) : events_(events), link_(link.shared_from_this()) {
    link.channel->Open(*this);
  }

  void Send(Directive directive, std::initializer_list<std::string_view> arguments) {
    AppendDirective(output_, directive, arguments);
    HasOutput();
  }
  void SendEncoded(std::string_view directives) {
    output_ += directives;
    HasOutput();
  }
  void SendCount(PubSub::Kind kind, std::string_view name, size_t count) {
    Send(Directive::kSubscribers, {std::to_string(static_cast<int>(kind)), name, std::to_string(count)});
  }
  void SendSync() {
    if (silent_since_ms == 0) silent_since_ms = events_.proxy_.loop().now().mono_ms();
    Send(Directive::kSync, {std::to_string(events_.last_sync_)});
  }

  OutboundLink& link() const { return *link_; }

  bool follows_gap = false;  // until the node's first state shows whether it has published meanwhile
  uint64_t synced = 0;
  int64_t silent_since_ms = 0;  // while it owes an answer
  bool wants_receipts = false;
  uint64_t pushed_messages = 0;
  std::pair<uint64_t, uint64_t> last_receipt;

 private:
  bool Produce(std::string& out, size_t limit) override {
    const size_t bytes = std::min(limit, output_.size() - sent_);
    out.append(output_, sent_, bytes);
    sent_ += bytes;
    if (sent_ > output_.size() / 2) Consume(output_, std::exchange(sent_, 0));
    return !output_.empty();
  }

  void OnData(std::string_view bytes) override {
    for (received_ += bytes.size(); received_ >= kCreditBytes; received_ -= kCreditBytes) Signal(Frame::kCredit);
    const auto take = [this](std::string_view push, bool /*is_final*/) {
      events_.OnPush(*this, push);
      return true;
    };
    if (!reader_.Read(bytes, take)) link_->channel->Fail("the peer sent invalid events");
  }

  void OnClosed(Frame how) override {
    events_.proxy_.loop().Post([ended = std::move(events_.feeds_.extract(link_->id).mapped())] {});
    events_.link_was_lost_ = true;
    events_.proxy_.ForEachClient([&](Client& client) { client.queue().OnLinkLost(*link_, how); });
    if (!link_->is_up()) return;
    if (how == Frame::kGoodbye) {
      link_->channel->Fail("it has shut down", how);
    } else {
      link_->channel->Fail("it has dropped events");
    }
  }

  Events& events_;
  const std::shared_ptr<OutboundLink> link_;
  std::string output_;
  size_t sent_ = 0, received_ = 0;
  ReplyReader reader_;
};

Events::Events(Proxy& proxy, const InboundLinks& inbound)
    : proxy_(proxy), services_(proxy.services()), inbound_(inbound) {
  services_.pubsub.set_relay(this);
}

Events::~Events() { services_.pubsub.set_relay(nullptr); }

// ---- on the entry node

void Events::OnLinkUp(OutboundLink& link, bool was_cut_off) {
  using enum PubSub::Kind;
  Feed& feed = *(feeds_[link.id] = std::make_shared<Feed>(*this, link));
  const PubSub& pubsub = services_.pubsub;
  for (const PubSub::Kind kind : {kChannel, kPattern, kShardChannel})
    pubsub.ForEach(kind, [&](std::string_view name) { feed.SendCount(kind, name, pubsub.ListenerCount(kind, name)); });
  if (!monitors_.empty()) feed.Send(Directive::kMonitor, {"1"});
  proxy_.script_cache().OnLinkUp(link, was_cut_off);
  feed.SendSync();
  feed.follows_gap = was_cut_off && !link.is_local;
  const bool missed_messages = was_cut_off && !feed.follows_gap;
  const bool missed = gaps_.erase(link.id) != 0 || link.owns_slots() || missed_messages;
  proxy_.ForEachClient([&](Client& client) {
    if (client.session().tracking != nullptr) client.OpenAllStreams();
    if (missed) client.OnMissedEvents(missed_messages);
  });
}

void Events::OnState(Feed& feed, const PeerState& state) {
  const PeerState before = std::exchange(feed.link().peer, state);
  if (state.missing_shards != before.missing_shards) proxy_.monitor().OnPeerState();
  if (state.imported_keys != before.imported_keys) proxy_.links().OnKeysMoved();
  const bool has_published = before.is_publishing() || state.publishing != before.publishing;
  if (std::exchange(feed.follows_gap, false) && has_published)
    proxy_.ForEachClient([](Client& client) { client.OnMissedEvents(/*messages_too=*/true); });
}

void Events::CheckOwners() {
  OutboundLinks& links = proxy_.links();
  links.Refresh();
  const bool moved = std::exchange(map_version_, links.version()) != links.version();
  if (!std::exchange(link_was_lost_, false) && !moved) return;
  std::erase_if(gaps_, [&](const cluster::NodeId& id) { return !links.all().contains(id); });
  bool missed = false;
  for (const auto& [id, link] : links.all())
    if (link->owns_slots() && !link->is_up()) missed |= gaps_.insert(id).second;
  // The new owner of a slot does not know who has read its keys.
  if (missed || (moved && services_.tracking.clients() != 0))
    proxy_.ForEachClient([&](Client& client) { missed ? client.OnMissedEvents(false) : client.FlushCache(); });
}

void Events::OnCountChanged(PubSub::Kind kind, std::string_view name, size_t subscribers) {
  for (const auto& [id, feed] : feeds_) feed->SendCount(kind, name, subscribers);
}

void Events::SetMonitoring(Client& client, bool on) {
  if (on ? !monitors_.insert(&client.session()).second : monitors_.erase(&client.session()) == 0) return;
  for (const auto& [id, feed] : feeds_) feed->Send(Directive::kMonitor, {monitors_.empty() ? "0" : "1"});
}

void Events::Sync(Client& client) {
  Session& session = client.session();
  const bool starts_monitoring = session.monitoring && !monitors_.contains(&session);
  SetMonitoring(client, session.monitoring);
  // The lines start after the OK has been released. ioredis fails if one arrives together with it.
  if (starts_monitoring) services_.monitors.Remove(session);
  waiting_[&client] = SendSync();
}

void Events::AfterSync(std::function<void()> then) { after_sync_.emplace_back(SendSync(), std::move(then)); }

uint64_t Events::SendSync() {
  ++last_sync_;
  for (const auto& [id, feed] : feeds_) feed->SendSync();
  return last_sync_;
}

void Events::Probe(const OutboundLink& link) {
  if (Feed* feed = FeedOf(link.id)) feed->SendSync();
}

void Events::SendTo(const OutboundLink& link, std::string_view directives) {
  Feed* feed = FeedOf(link.id);
  if (feed != nullptr && !link.is_local) feed->SendEncoded(directives);
}

void Events::SendToOthers(std::string_view directives) {
  for (const auto& [id, link] : proxy_.links().all()) SendTo(*link, directives);
}

void Events::Forget(Client& client) {
  SetMonitoring(client, false);
  waiting_.erase(&client);
}

bool Events::IsSynced(const Client* subscriber, uint64_t number) const {
  return std::ranges::all_of(proxy_.links().all(), [&](const auto& entry) {
    const OutboundLink& link = *entry.second;
    const int64_t for_scripts_ms =
        link.owns_slots() ? PatienceMs(services_.config.cluster_node_timeout) : kReplicaPatienceMs;
    const int64_t patience_ms = subscriber != nullptr ? kSyncPatienceMs : for_scripts_ms;
    const int64_t long_ago_ms = proxy_.loop().now().mono_ms() - patience_ms;
    const Feed* feed = FeedOf(link.id);
    if (feed == nullptr) return !link.run_id.empty() || link.down_since_ms < long_ago_ms;
    return feed->synced >= number || (feed->silent_since_ms < long_ago_ms &&
                                      !(link.owns_slots() && subscriber != nullptr && subscriber->follows_shards()));
  });
}

void Events::ReleaseSynced() {
  std::erase_if(waiting_, [this](const auto& entry) {
    if (!IsSynced(entry.first, entry.second)) return false;
    if (Session& session = entry.first->session(); monitors_.contains(&session) && !session.monitoring)
      services_.monitors.Add(session);
    entry.first->OnSynced();
    return true;
  });
  while (!after_sync_.empty() && IsSynced(nullptr, after_sync_.front().first)) {
    const std::function<void()> then = std::move(after_sync_.front().second);
    after_sync_.pop_front();
    then();
  }
}

Events::Feed* Events::FeedOf(const cluster::NodeId& node) const {
  const auto found = feeds_.find(node);
  return found == feeds_.end() ? nullptr : found->second.get();
}

bool Events::Redirect(const cluster::NodeId& node, uint64_t client, uint64_t receiver, std::string_view keys) {
  proxy_.monitor().OnPublish();
  Feed* feed = FeedOf(node);
  if (feed != nullptr) feed->Send(Directive::kInvalidate, {std::to_string(client), std::to_string(receiver), keys});
  return feed != nullptr;
}

void Events::OnPush(Feed& feed, std::string_view push) {
  std::vector<std::string_view> words = protocol::RawElements(push);
  std::ranges::transform(words, words.begin(), protocol::RawText);
  words.resize(5);
  if (words[0] == "message" || words[0] == "smessage") {
    ++feed.pushed_messages;
    owes_receipts_ |= feed.wants_receipts;
  }
  if (push.starts_with('+')) {
    for (Session* monitor : monitors_)
      if (monitor->monitoring && !monitor->muted()) monitor->Push(push);
  } else if (words[0] == "message") {
    services_.pubsub.Publish(words[1], words[2], PubSub::Receivers::kProxyClients);
  } else if (words[0] == "smessage") {
    services_.pubsub.PublishShard(words[1], words[2], PubSub::Receivers::kProxyClients);
  } else if (words[0] == "script") {
    proxy_.script_cache().OnScript(NumberIn(words[1]), words[2], words[3] == "1");
  } else if (words[0] == "receipts") {
    feed.wants_receipts = any_wants_receipts_ = true;
    feed.last_receipt = {};
    owes_receipts_ = true;
  } else if (words[0] == "state") {
    OnState(feed, PeerState::Parse(Argv(words).subspan(1)));
  } else if (words[0] == "missed") {
    proxy_.ForEachClient([](Client& client) { client.OnMissedMessages(); });
  } else if (words[0] == "synced") {
    feed.synced = NumberIn(words[1]);
    feed.silent_since_ms = feed.synced == last_sync_ ? 0 : proxy_.loop().now().mono_ms();
    has_new_answers_ = true;
  } else if (Session* client = services_.clients.Find(NumberIn(words[1])); words[0] == "gone" && client != nullptr) {
    // The receiver is not on this node either, so this reports the broken redirection.
    if (client->tracking != nullptr && client->tracking->redirect == NumberIn(words[2]))
      services_.tracking.Deliver(*client, "_\r\n");
  }
}

void Events::SendReceipts() {
  const ClusterBus& bus = services_.cluster->links();
  bus_messages_ = bus.received_messages();
  for (const auto& [id, feed] : feeds_) {
    const cluster::NodeView* node = feed->wants_receipts ? services_.cluster->core().Find(id.view()) : nullptr;
    if (node == nullptr) continue;
    const std::pair receipt(bus.CountsOf(node->inbound).received, feed->pushed_messages);
    if (std::exchange(feed->last_receipt, receipt) != receipt)
      feed->Send(Directive::kReceipt, {std::to_string(receipt.first), std::to_string(receipt.second)});
  }
}

void Events::EndOfIteration() {
  const bool has_read_bus = any_wants_receipts_ && bus_messages_ != services_.cluster->links().received_messages();
  if (std::exchange(owes_receipts_, false) || has_read_bus) SendReceipts();
  CheckOwners();
  if (std::exchange(has_new_answers_, false)) ReleaseSynced();
}

// ---- on the node where a message originates

void Events::Send(PubSub::Kind kind, std::string_view channel, std::string_view message) {
  if (kind == PubSub::Kind::kChannel) {
    // A replica and the target of a migration repeat changes that their source has reported.
    const Session* client = services_.unit.client();
    if (services_.server_state.is_replica() || services_.server_state.is_loading()) return;
    if (client != nullptr && (client->kind == SessionKind::kSlotSource ||
                              (client->last_command != nullptr && client->last_command->has(kAsking))))
      return;
  } else {
    proxy_.monitor().OnPublish();
  }
  for (const auto& [id, link] : inbound_.all()) {
    if (link->CountReceivers(kind, channel) == 0) continue;
    link->Push(EncodePush({kind == PubSub::Kind::kChannel ? "message" : "smessage", channel, message}));
    if (!link->is_local()) proxy_.inbound().receipts().OnPush(*link);
  }
}

void Events::OnBroadcast(std::string_view channel) {
  proxy_.monitor().OnPublish();
  for (const auto& [id, link] : inbound_.all()) {
    if (link->is_local() ||
        (link->subscribers(PubSub::Kind::kChannel).empty() && link->subscribers(PubSub::Kind::kPattern).empty()))
      continue;
    const cluster::LinkId bus_link = BusLinkTo(services_, id);
    if (link->broadcast && link->broadcast->bus_link != bus_link) CheckBusLink(id, *link);
    link->broadcast = {bus_link, proxy_.loop().now().mono_ms()};
    if (link->CountReceivers(PubSub::Kind::kChannel, channel) != 0)
      proxy_.inbound().receipts().OnPublish(*link, bus_link, services_.cluster->links().CountsOf(bus_link).sent);
  }
}

void Events::CheckBusLink(const cluster::NodeId& node, InboundLink& link) {
  if (!link.broadcast) return;
  const bool is_lost = link.broadcast->bus_link == 0 || link.broadcast->bus_link != BusLinkTo(services_, node);
  if (is_lost) link.Push(EncodePush({"missed"}));
  // The bus closes a link that delivers nothing for so long.
  if (is_lost || proxy_.loop().now().mono_ms() - link.broadcast->time_ms > services_.config.cluster_node_timeout)
    link.broadcast.reset();
}

void Events::Cron() { ReleaseSynced(); }

void Events::CheckBusLinks() {
  for (const auto& [id, link] : inbound_.all()) CheckBusLink(id, *link);
}

size_t Events::CountSubscribers(PubSub::Kind kind, std::string_view name) const {
  size_t count = 0;
  for (const auto& [id, link] : inbound_.all()) {
    const auto found = link->subscribers(kind).find(name);
    if (!link->is_local() && found != link->subscribers(kind).end()) count += found->second;
  }
  return count;
}

size_t Events::CountReceivers(PubSub::Kind kind, std::string_view channel) const {
  size_t count = 0;
  for (const auto& [id, link] : inbound_.all())
    if (!link->is_local()) count += link->CountReceivers(kind, channel);
  return count;
}

void Events::ForEachName(PubSub::Kind kind, const std::function<void(std::string_view name)>& visit) const {
  for (const auto& [id, link] : inbound_.all())
    if (!link->is_local())
      for (const auto& [name, count] : link->subscribers(kind)) visit(name);
}

}  // namespace tessera::proxy
