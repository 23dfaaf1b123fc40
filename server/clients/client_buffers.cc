#include "server/clients/client_buffers.h"

#include <fmt/format.h>

#include "server/config/options.h"

namespace tessera {
namespace {

constexpr size_t kListedOutputMin = 64 << 10, kListedInputMin = 2 << 20;
constexpr size_t kInputPerProgress = 4 << 10;

}  // namespace

bool HasExplicitOutputLimit(const config::Config& config, config::ClientClass client_class) {
  static const auto kDefaults = config::Options().config().client_output_buffer_limit;
  return config.client_output_buffer_limit[client_class] != kDefaults[client_class];
}

std::string NameAsHolder(const Session& session) { return fmt::format("client {} ({})", session.id, session.peer); }

std::function<void()> CloserOf(const Clients& clients, const Session& session) {
  return [&clients, id = session.id] {
    if (const Session* found = clients.Find(id)) found->link->CloseNow(kOverBufferBudget);
  };
}

void ListClientBuffers(const config::Config& config, const Clients& clients, BufferHolders& holders) {
  using enum BufferHolder::Kind;
  for (const auto& [id, session] : clients.all()) {
    if (session->kind != SessionKind::kNormal || session->link == nullptr) continue;
    const SessionLink::Figures link = session->link->figures();
    const size_t input = link.query_buffer + session->transaction.bytes;
    const bool has_output = session->out.size() >= kListedOutputMin;
    if (!has_output && input < kListedInputMin) continue;
    const bool is_subscriber = session->subscribed.any();
    BufferHolder& holder = holders.emplace_back();
    holder.name = NameAsHolder(*session);
    holder.bytes = session->out.allocated() + input;
    holder.is_forwarded = session->is_forwarded();
    holder.has_own_limit = session->no_evict || config.maxmemory_clients != 0;
    holder.drop = CloserOf(clients, *session);
    if (has_output) {
      holder.kind = session->monitoring ? kMonitor : is_subscriber ? kSubscriber : kReader;
      holder.progress = session->network_out - session->link->BytesInFlight();
      // Many clients write their whole pipeline before they read. A heartbeat is too small to count as progress.
      if (holder.kind == kReader) holder.progress += session->network_in / kInputPerProgress;
      holder.may_be_stuck = link.want_write || holder.is_forwarded;  // otherwise the reply barrier holds the output
      holder.has_own_limit |=
          HasExplicitOutputLimit(config, is_subscriber ? config::kClientPubSub : config::kClientNormal);
    } else {
      holder.kind = kSender;
      holder.progress = session->network_in + session->commands;
      holder.may_be_stuck = !session->is_blocked();
      holder.has_own_limit = true;  // client-query-buffer-limit
    }
  }
}

}  // namespace tessera
