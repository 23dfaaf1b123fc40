#include "server/proxy/events.h"

#include <algorithm>
#include <utility>

#include "server/clients/clients.h"
#include "server/execution/execution_unit.h"
#include "server/execution/server_state.h"
#include "server/execution/tracking.h"
#include "server/proxy/proxy.h"

namespace tessera::proxy {
namespace {

// A node that takes longer to confirm a subscription, or to accept its first link, only misses it in its counts.
constexpr int64_t kSyncPatienceMs = 1000;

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
  void SendCount(PubSub::Kind kind, std::string_view name, size_t count) {
    Send(Directive::kSubscribers, {std::to_string(static_cast<int>(kind)), name, std::to_string(count)});
  }
  void SendSync() {
    if (silent_since_ms == 0) silent_since_ms = events_.proxy_.loop().now().mono_ms();
    Send(Directive::kSync, {std::to_string(events_.last_sync_)});
  }

  uint64_t synced = 0;
  int64_t silent_since_ms = 0;  // while it owes an answer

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
    if (!link_->is_up()) return;
    how == Frame::kGoodbye ? link_->channel->Fail("it has shut down", how)
                           : link_->channel->Fail("it has dropped events");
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
  feed.SendSync();
  const bool missed = gaps_.erase(link.id) != 0 || link.owns_slots() || was_cut_off;
  proxy_.ForEachClient([&](Client& client) {
    if (client.session().tracking != nullptr) client.OpenAllStreams();
    if (missed) client.OnMissedEvents(was_cut_off);
  });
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
  SetMonitoring(client, client.session().monitoring);
  waiting_[&client] = ++last_sync_;
  for (const auto& [id, feed] : feeds_) feed->SendSync();
}

void Events::Forget(Client& client) {
  SetMonitoring(client, false);
  waiting_.erase(&client);
}

bool Events::IsSynced(const Client& client, uint64_t number) const {
  const int64_t long_ago_ms = proxy_.loop().now().mono_ms() - kSyncPatienceMs;
  return std::ranges::all_of(proxy_.links().all(), [&](const auto& entry) {
    const OutboundLink& link = *entry.second;
    const Feed* feed = FeedOf(link.id);
    if (feed == nullptr) return !link.run_id.empty() || link.down_since_ms < long_ago_ms;
    return feed->synced >= number ||
           (feed->silent_since_ms < long_ago_ms && !(link.owns_slots() && client.follows_shards()));
  });
}

void Events::ReleaseSynced() {
  std::erase_if(waiting_, [this](const auto& entry) {
    if (!IsSynced(*entry.first, entry.second)) return false;
    entry.first->OnSynced();
    return true;
  });
}

Events::Feed* Events::FeedOf(const cluster::NodeId& node) const {
  const auto found = feeds_.find(node);
  return found == feeds_.end() ? nullptr : found->second.get();
}

bool Events::Redirect(const cluster::NodeId& node, uint64_t client, uint64_t receiver, std::string_view keys) {
  Feed* feed = FeedOf(node);
  if (feed != nullptr) feed->Send(Directive::kInvalidate, {std::to_string(client), std::to_string(receiver), keys});
  return feed != nullptr;
}

void Events::OnPush(Feed& feed, std::string_view push) {
  std::vector<std::string_view> words = protocol::RawElements(push);
  std::ranges::transform(words, words.begin(), protocol::RawText);
  words.resize(3);
  if (push.starts_with('+')) {
    for (Session* monitor : monitors_)
      if (!monitor->muted()) monitor->Push(push);
  } else if (words[0] == "message") {
    services_.pubsub.Publish(words[1], words[2], PubSub::Receivers::kProxyClients);
  } else if (words[0] == "smessage") {
    services_.pubsub.PublishShard(words[1], words[2], PubSub::Receivers::kProxyClients);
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

void Events::EndOfIteration() {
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
  }
  for (const auto& [id, link] : inbound_.all())
    if (link->CountReceivers(kind, channel) != 0)
      link->Push(EncodePush({kind == PubSub::Kind::kChannel ? "message" : "smessage", channel, message}));
}

void Events::OnBroadcast() {
  for (const auto& [id, link] : inbound_.all()) {
    if (link->is_local() ||
        (link->subscribers(PubSub::Kind::kChannel).empty() && link->subscribers(PubSub::Kind::kPattern).empty()))
      continue;
    const cluster::LinkId bus_link = BusLinkTo(services_, id);
    if (link->broadcast && link->broadcast->bus_link != bus_link) CheckBusLink(id, *link);
    link->broadcast = {bus_link, proxy_.loop().now().mono_ms()};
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

void Events::Cron() {
  ReleaseSynced();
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
