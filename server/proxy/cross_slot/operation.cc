#include "server/proxy/cross_slot/operation.h"

#include <algorithm>
#include <utility>

#include "protocol/error_kind.h"
#include "server/clients/held_requests.h"
#include "server/config/config.h"
#include "server/proxy/forwarding.h"

namespace tessera::proxy::cross_slot {

Operation::Operation(const Request& request) : Operation(request.client, BeginPart(request, -1)) {}

Operation::Operation(Client& client, Part prototype)
    : client_(client),
      proxy_(client_.proxy()),
      services_(client_.services()),
      prototype_(std::move(prototype)),
      client_lifetime_(client_.lifetime()) {}

void Operation::Start() {
  client_.HoldLaterRequests();
  Send({{.muted = prototype_.muted, .answered = true}}, [this](std::span<Part>) { Attempt(); });
}

Part Operation::BeginStep(const Shard& shard) const {
  return {.request = prototype_.request, .kind = Part::Kind::kStep, .node = shard.node};
}

void Operation::Hold(Part::Kind kind, std::function<void()> then) {
  Send({{.kind = kind}}, [then = std::move(then)](std::span<Part>) { then(); });
}

void Operation::RunAside(std::function<void()> work, std::function<void()> then) {
  Hold(Part::Kind::kStep, std::move(then));
  proxy_.loop().Post([self = shared_from_this(), work = std::move(work)] {
    if (!self->client_lifetime_.expired()) work();
    if (!self->client_lifetime_.expired()) self->client_.queue().EndHold();
  });
}

std::function<void()> Operation::Suspend(std::function<void()> then) {
  Hold(Part::Kind::kStep, std::move(then));
  return [&client = client_, alive = client_lifetime_] {
    if (!alive.expired()) client.queue().EndHold();
  };
}

bool Operation::HasWaitedTooLong(Refusal refusal) {
  if (refusal == Refusal::kOverdue) return true;
  const int64_t now_ms = proxy_.loop().now().mono_ms();
  if (failing_since_ms_ == 0 || refusal == Refusal::kTryAgain) failing_since_ms_ = now_ms;
  if (refusal == Refusal::kTryAgain || refusal == Refusal::kAsk)
    return proxy_.links().HasMigrationStalled(migrating_since_ms_);
  return shards_.is_given_up() || now_ms - failing_since_ms_ >= services_.config.proxy_timeout_ms;
}

void Operation::RetryOrFail(std::string_view error) {
  constexpr int64_t kRetryMsMax = 20;
  // The reply to a step was not confirmed, but the attempt is known to be aborted.
  const Refusal refusal = IsErrorOf(error, ErrorKind::kUncommitted) ? Refusal::kUnavailable : RefusalIn(error);
  if (refusal == Refusal::kNone) return Fail(error);
  if (error == transactions::kShardIsPaused) ResetTimeout();
  if (HasWaitedTooLong(refusal)) {
    ++services_.stats.proxy_timed_out;
    if (error.starts_with(kNotExecuted)) return Fail(error);
    std::string_view reason =
        IsErrorOf(error, ErrorKind::kUncommitted) ? "a shard did not confirm it" : ReasonIn(error);
    if (refusal == Refusal::kOverdue) reason = CauseOfOverdue(error);
    return Fail(std::string(kNotExecuted).append(reason));
  }
  ++services_.stats.proxy_retried;
  Hold(Part::Kind::kRequest, [this] { Attempt(); });
  timer_ = proxy_.loop().After(std::min(++attempts_, kRetryMsMax), [this] {
    const std::shared_ptr<Operation> self = shared_from_this();
    if (!self->client_lifetime_.expired()) self->client_.queue().EndHold();
  });
}

}  // namespace tessera::proxy::cross_slot
