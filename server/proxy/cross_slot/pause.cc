// DBSIZE, KEYS and FLUSHALL reach the shards at different moments, so they could see or delete a part of a transaction.
#include "cluster/transactions/pause.h"

#include "protocol/request_writer.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/operation.h"
#include "server/proxy/forwarding.h"

namespace tessera::proxy::cross_slot {
namespace {

using cluster::transactions::Pause;

class PausedCommand final : public Operation {
 public:
  PausedCommand(const Request& request, void (*forward)(const Request& request))
      : Operation(request), kept_(request), forward_(forward) {}

 private:
  void Attempt() override {
    proxy_.links().Refresh();
    std::vector<cluster::Slot> slots;
    for (const auto& [id, link] : proxy_.links().all())
      if (link->owns_slots()) slots.push_back(static_cast<cluster::Slot>(link->first_slot));
    if (slots.size() < 2) return forward_(kept_.request);
    if (const Error error = shards_.Assign(proxy_.links(), slots, {})) return RetryOrFail(error.text());
    std::vector<Pause::Shard> ids;
    for (const Shard& shard : shards_.all()) ids.emplace_back(shard.node->shard.view(), shard.node->id.view());
    Carry(pause_.Begin(ids));
  }

  void Carry(Pause::Step step) {
    if (step.resumes_first) client_.queue().SendToAll(Directive::kAbandon);
    if (step.verb == Pause::Step::Verb::kProceed) {
      client_.queue().SendWhenEmpty(Directive::kAbandon);
      return forward_(kept_.request);
    }
    const Shard& shard = shards_.all()[step.shard];
    const bool is_brief = step.patience_ms != 0;
    Part part = BeginStep(shard);
    const std::string patience_ms = std::to_string(step.patience_ms);
    const bool has_one_database = kept_.request.row.databases == NamedDatabases::kNone;
    const std::string_view words[] = {"CLUSTER", "TXN", has_one_database ? "PAUSEDB" : "PAUSE", "WITHIN", patience_ms};
    protocol::AppendCommand(Argv(words).first(is_brief ? 5 : 3), &part.request);
    Send({std::move(part)}, [this, is_brief](std::span<Part> answered) {
      if (!protocol::IsRawError(answered[0].reply)) return Carry(pause_.Advance(Pause::Result::kPaused));
      const std::string_view error = protocol::RawText(answered[0].reply);
      if (is_brief && error == transactions::kLockedByOther) return Carry(pause_.Advance(Pause::Result::kBusy));
      client_.queue().SendToAll(Directive::kAbandon);
      RetryOrFail(error);
    });
  }

  void Fail(std::string_view error) override { client_.session().reply.Error(error); }

  const KeptRequest kept_;
  void (*const forward_)(const Request& request);
  Pause pause_{Pause::Kind::kRequired};
};

}  // namespace

void RunBetweenTransactions(const Request& request, void (*forward)(const Request& request)) {
  std::make_shared<PausedCommand>(request, forward)->Start();
}

}  // namespace tessera::proxy::cross_slot
