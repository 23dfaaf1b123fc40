// DBSIZE, KEYS and FLUSHALL reach the shards at different moments, so they could see or delete a part of a transaction.
#include "protocol/request_writer.h"
#include "server/config/config.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/operation.h"
#include "server/proxy/forwarding.h"

namespace tessera::proxy::cross_slot {
namespace {

class Pause final : public Operation {
 public:
  Pause(const Request& request, void (*forward)(const Request& request))
      : Operation(request), kept_(request), forward_(forward) {}

 private:
  void Attempt() override {
    proxy_.links().Refresh();
    std::vector<cluster::Slot> slots;
    for (const auto& [id, link] : proxy_.links().all())
      if (link->owns_slots()) slots.push_back(static_cast<cluster::Slot>(link->first_slot));
    if (slots.size() < 2) return forward_(kept_.request);
    const Error error = shards_.Assign(proxy_.links(), slots, {});
    if (error) {
      RetryOrFail(error.text());
    } else {
      PauseShard(0);
    }
  }

  void PauseShard(size_t index) {
    if (index == shards_.all().size()) {
      client_.queue().SendWhenEmpty(Directive::kAbandon);
      return forward_(kept_.request);
    }
    const bool is_brief = index != 0 && !has_waited_alone_ && shards_.all()[index].node->has_version_3();
    Send({PauseOf(index, is_brief)}, [this, index](std::span<Part> answered) {
      if (!protocol::IsRawError(answered[0].reply)) return PauseShard(index + 1);
      client_.queue().SendToAll(Directive::kAbandon);
      const std::string_view error = protocol::RawText(answered[0].reply);
      error == transactions::kLockedByOther ? WaitAlone(index) : RetryOrFail(error);
    });
  }

  // That shard has a slow transaction, and those of the earlier shards must not wait for it. The next attempt keeps its
  // pauses in any case, or further slow transactions could starve it.
  void WaitAlone(size_t index) {
    has_waited_alone_ = true;
    Send({PauseOf(index, /*is_brief=*/false)}, [this](std::span<Part> answered) {
      client_.queue().SendToAll(Directive::kAbandon);
      protocol::IsRawError(answered[0].reply) ? RetryOrFail(protocol::RawText(answered[0].reply)) : Attempt();
    });
  }

  Part PauseOf(size_t index, bool is_brief) {
    Part part = BeginStep(shards_.all()[index]);
    const std::string patience_ms = std::to_string(PatienceMs(services_.config.cluster_node_timeout));
    const std::string_view words[] = {"CLUSTER", "TXN", "PAUSE", "WITHIN", patience_ms};
    protocol::AppendCommand(Argv(words).first(is_brief ? 5 : 3), &part.request);
    return part;
  }

  void Fail(std::string_view error) override { client_.session().reply.Error(error); }

  const KeptRequest kept_;
  void (*const forward_)(const Request& request);
  bool has_waited_alone_ = false;
};

}  // namespace

void RunBetweenTransactions(const Request& request, void (*forward)(const Request& request)) {
  std::make_shared<Pause>(request, forward)->Start();
}

}  // namespace tessera::proxy::cross_slot
