// A session without a client, whose replies have a limit like those of a client.
#pragma once

#include "server/clients/session.h"

namespace tessera::transactions {

class DetachedSession final : private SessionLink {
 public:
  explicit DetachedSession(uint64_t id = 0) : session(id) {
    session.link = this;
    session.peer = "local:0";
  }

  // For the commands of this client.
  explicit DetachedSession(const Session& client) : DetachedSession(client.id) {
    session.user = client.user;
    session.peer = client.peer;
    session.name = client.name;
    session.of_valkey = client.of_valkey;
    session.via_proxy_port = true;
    session.reply.set_version(client.reply.version());
    if (client.fieldsets != nullptr) session.fieldsets = std::make_unique<Fieldsets>(*client.fieldsets);
  }

  bool OutputFull() override { return session.out.size() > kOutputBytesMax; }

  Session session;

 private:
  static constexpr size_t kOutputBytesMax = 1 << 30;

  void OutputPending() override {}
  void CloseAfterReply() override {}
  void CloseNow(std::string_view /*reason*/) override {}
  void Resume() override {}
  Figures figures() const override { return {}; }
};

}  // namespace tessera::transactions
