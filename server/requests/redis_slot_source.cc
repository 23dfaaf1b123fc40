#include "server/requests/redis_slot_source.h"

#include <fmt/format.h>

#include <cassert>
#include <utility>

#include "protocol/request_writer.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/peer_request.h"
#include "server/config/config.h"
#include "server/execution/dispatcher.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/requests/input_loop.h"

namespace tessera {

RedisSlotSource::RedisSlotSource(EventLoop& loop, Services& services, const SlotMigration& job,
                                 const cluster::NodeView& source)
    : loop_(loop),
      services_(services),
      task_(job.id),
      source_(source),
      session_(services.clients.NextId(), SessionKind::kSlotSource) {
  session_.link = this;
  session_.peer = fmt::format("{}:{}", source.endpoint.ip, source.endpoint.port);
  session_.created_us = session_.last_interaction_us = loop.now().mono_us;
  services.clients.Add(session_);
  std::vector<std::string> sync = {"CLUSTER", "SYNCSLOTS", "SYNC", task_};
  AppendRanges(job.slots, sync);
  Connect(main_, {{"CLUSTER", "SYNCSLOTS", "CONF", "NODE-ID", services.cluster->core().self().str()}, std::move(sync)});
}

RedisSlotSource::~RedisSlotSource() { services_.clients.Remove(session_); }

void RedisSlotSource::Fail(std::string_view why) { services_.cluster->imports().Fail(session_, why); }

void RedisSlotSource::Connect(Channel& channel, const std::vector<std::vector<std::string>>& commands) {
  const config::Config& config = services_.config;
  PeerConnection::Events events;
  events.received = [this, &channel](std::string_view bytes) { Received(channel, bytes); };
  events.closed = [this, &channel](const std::string& reason) {
    // The source closes the snapshot's connection when all is sent.
    if (&channel == &main_ || !channel.handshake.empty()) Fail("Connection lost to source: " + reason);
  };
  channel.link = services_.peers.Connect(ClientPortOf(source_.endpoint, config),
                                         {.timeout_ms = config.repl_timeout * 1000}, std::move(events));
  protocol::AppendCommand({"AUTH", "internal connection", source_.internal_secret}, &channel.handshake.emplace_back());
  for (const std::vector<std::string>& words : commands)
    protocol::AppendCommand(std::vector<std::string_view>(words.begin(), words.end()),
                            &channel.handshake.emplace_back());
  ContinueHandshake(channel);
}

void RedisSlotSource::ContinueHandshake(Channel& channel) {
  channel.link->Send(channel.handshake.front());
  channel.link->Await(1, [this, &channel](const protocol::Reply& reply) {
    if (reply.IsError()) return Fail(fmt::format("The source refused: -{}", reply.text));
    channel.handshake.pop_front();
    if (!channel.handshake.empty()) return ContinueHandshake(channel);
    if (&channel == &snapshot_) {
      snapshot_.executes = true;
      return;
    }
    main_.link->PauseReading(true);
    Connect(snapshot_, {{"CLUSTER", "SYNCSLOTS", "RDBCHANNEL", task_}});
  });
}

void RedisSlotSource::Received(Channel& channel, std::string_view bytes) {
  if (ended_) return;
  session_.network_in += bytes.size();
  channel.input.append(bytes);
  if (channel.executes) Execute(channel);
}

void RedisSlotSource::Execute(Channel& channel) {
  assert(channel.executes);
  if (ended_) return;
  const auto self = shared_from_this();  // a command may end the job that owns this object
  services_.dispatcher.CatchUp(loop_.now().mono_us);
  buffers_.bytes = channel.input;
  const auto parse = [&](size_t from) {
    channel.reader.ParseAhead(buffers_.bytes, from, kRequestsAhead, buffers_.requests);
    return true;
  };
  const auto execute = [this](std::span<const std::string_view> argv, ReadRun*, bool) {
    return services_.dispatcher.Execute(session_, argv, loop_.now().unix_ms) != Dispatcher::Outcome::kPostponed;
  };
  const InputResult result =
      RunInput(services_, session_, channel.reader, buffers_, parse, execute, [this] { return !ended_; });
  if (result.is_malformed) return Fail(buffers_.requests.protocol_error);
  channel.executed += result.used;
  channel.input.erase(0, result.used);
  if (!ended_ && &channel == &snapshot_) channel.link->PauseReading(session_.is_blocked() && !channel.input.empty());
}

void RedisSlotSource::Resume() {
  loop_.Post([this, weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    for (Channel* channel : {&snapshot_, &main_})
      if (channel->executes && !channel->input.empty()) Execute(*channel);
  });
}

void RedisSlotSource::SnapshotArrived() {
  main_.executed = 0;
  main_.executes = true;
  main_.link->PauseReading(false);
  Acknowledge();
  Resume();
}

void RedisSlotSource::Acknowledge() {
  main_.link->Send(
      protocol::EncodeCommand({"CLUSTER", "SYNCSLOTS", "ACK", "wait-stream-eof", std::to_string(main_.executed)}));
}

// Its job has ended, and will destroy it soon.
void RedisSlotSource::CloseAfterReply() {
  ended_ = true;
  for (Channel* channel : {&main_, &snapshot_})
    if (channel->link != nullptr) channel->link->Close();
}

}  // namespace tessera
