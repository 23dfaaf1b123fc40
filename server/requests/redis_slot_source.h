// A node of Redis 8.4 or later that sends slots whole. There it is the target that calls, on two connections:
//
//   main       AUTH "internal connection" secret, CLUSTER SYNCSLOTS CONF NODE-ID id, SYNC task ranges
//              <── +RDBCHANNELSYNCSLOTS, then what changes, then STREAM-EOF: writes wait, the slots may be taken
//   snapshot   AUTH ..., CLUSTER SYNCSLOTS RDBCHANNEL task
//              <── +SLOTSSNAPSHOT, commands, SNAPSHOT-EOF
//
// Each question waits for the answer to the one before it: the process that Redis forks for the snapshot would overtake
// an answer that is still to be sent.
//
// The received commands run in a session of their own, like those of other sources. The changes wait in the socket
// until the snapshot has been applied. Owned by a job of SlotImports. Loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/clients/session.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/net/peer_connection.h"
#include "server/requests/request_reader.h"

namespace tessera {

class RedisSlotSource final : public ImportLink,
                              public SessionLink,
                              public std::enable_shared_from_this<RedisSlotSource> {
 public:
  RedisSlotSource(EventLoop& loop, Services& services, const SlotMigration& job, const cluster::NodeView& source);
  ~RedisSlotSource() override;

  Session& session() override { return session_; }
  void SnapshotArrived() override;
  void Acknowledge() override;

 private:
  struct Channel {
    std::unique_ptr<PeerConnection> link = nullptr;
    std::string input = {};
    std::deque<std::string> handshake = {};  // commands without a reply yet; only the first has been sent
    bool executes = false;                   // its input, as opposed to keeping it for later
    RequestReader reader = {};
    uint64_t executed = 0;  // bytes
  };
  void Connect(Channel& channel, const std::vector<std::vector<std::string>>& commands);
  void Received(Channel& channel, std::string_view bytes);
  void ContinueHandshake(Channel& channel);
  void Execute(Channel& channel);
  void Fail(std::string_view why);
  // SessionLink
  void OutputPending() override {}
  void CloseAfterReply() override;
  void CloseNow(std::string_view) override { CloseAfterReply(); }
  void Resume() override;
  Figures figures() const override { return {}; }

  EventLoop& loop_;
  Services& services_;
  const std::string task_;
  const cluster::NodeView source_;
  Session session_;
  Channel main_, snapshot_;
  ReadBuffers buffers_;
  bool ended_ = false;
};

inline std::shared_ptr<ImportLink> OpenRedisSlotSource(EventLoop& loop, Services& services, const SlotMigration& job,
                                                       const cluster::NodeView& source) {
  return std::make_shared<RedisSlotSource>(loop, services, job, source);
}

}  // namespace tessera
