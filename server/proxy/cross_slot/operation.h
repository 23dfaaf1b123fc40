// A client's command that takes several rounds of requests. The client's queue owns it, and is never empty in between,
// so the client's later commands wait.
#pragma once

#include <functional>
#include <memory>
#include <string_view>

#include "server/proxy/cross_slot/shards.h"
#include "server/proxy/proxy.h"

namespace tessera::proxy::cross_slot {

class Operation : public std::enable_shared_from_this<Operation> {
 public:
  explicit Operation(const Request& request);
  // `prototype` has the directives and the properties of its steps.
  Operation(Client& client, Part prototype);
  virtual ~Operation() = default;
  // Calls Attempt when the client's earlier commands have ended.
  void Start();

 protected:
  virtual void Attempt() = 0;
  virtual void Fail(std::string_view error) = 0;

  Part BeginStep(const Shard& shard) const;
  template <typename Then>
  void Send(std::vector<Part> parts, const Then& then) {
    client_.queue().Add(std::move(parts),
                        [self = shared_from_this(), then](std::span<Part> answered) { then(answered); });
  }
  // After an attempt that has changed nothing. It fails unless the error can pass, and within proxy-timeout.
  void RetryOrFail(std::string_view error);
  // Runs `work` from the event loop, where it may serve other clients. The client may be gone afterwards.
  void RunAside(std::function<void()> work, std::function<void()> then);
  // `then` runs after the returned function has been called, unless the client has gone.
  std::function<void()> Suspend(std::function<void()> then);
  void ResetTimeout() { failing_since_ms_ = migrating_since_ms_ = attempts_ = 0; }
  // Without this call, proxy-timeout starts with the first refusal.
  void StartTimeoutAt(int64_t mono_ms) {
    if (failing_since_ms_ == 0) failing_since_ms_ = mono_ms;
  }

  Client& client_;
  Proxy& proxy_;
  Services& services_;
  Shards shards_;

 private:
  // `then` is called after RequestQueue::EndHold.
  void Hold(Part::Kind kind, std::function<void()> then);
  bool HasWaitedTooLong(Refusal refusal);

  const Part prototype_;
  const std::weak_ptr<void> client_lifetime_;
  std::unique_ptr<EventLoop::Timer> timer_;
  int64_t failing_since_ms_ = 0, migrating_since_ms_ = 0, attempts_ = 0;
};

}  // namespace tessera::proxy::cross_slot
