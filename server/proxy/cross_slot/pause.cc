// DBSIZE, KEYS and FLUSHALL reach the shards at different moments, so they could see or delete a part of a transaction.
#include "protocol/request_writer.h"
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
    error ? RetryOrFail(error.text()) : PauseShard(0);
  }

  void PauseShard(size_t index) {
    if (index == shards_.all().size()) {
      client_.queue().SendWhenEmpty(Directive::kAbandon);
      return forward_(kept_.request);
    }
    std::vector<Part> parts = {BeginStep(shards_.all()[index])};
    protocol::AppendCommand({"CLUSTER", "TXN", "PAUSE"}, &parts[0].request);
    Send(std::move(parts), [this, index](std::span<Part> answered) {
      if (!protocol::IsRawError(answered[0].reply)) return PauseShard(index + 1);
      client_.queue().SendToAll(Directive::kAbandon);
      RetryOrFail(protocol::RawText(answered[0].reply));
    });
  }

  void Fail(std::string_view error) override { client_.session().reply.Error(error); }

  const KeptRequest kept_;
  void (*const forward_)(const Request& request);
};

}  // namespace

void RunBetweenTransactions(const Request& request, void (*forward)(const Request& request)) {
  std::make_shared<Pause>(request, forward)->Start();
}

}  // namespace tessera::proxy::cross_slot
