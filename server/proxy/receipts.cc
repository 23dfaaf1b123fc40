#include "server/proxy/receipts.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "server/proxy/inbound_links.h"

namespace tessera::proxy {

void Receipts::OnPublish(InboundLink& link, cluster::LinkId bus_link, uint64_t number) {
  Receiver& receiver = receivers_[{&link, Via::kBus}];
  if (receiver.bus_link != bus_link) {
    // The numbers start again, and the messages of the former link are delivered or lost.
    receiver = {.bus_link = bus_link, .is_late = receiver.is_late};
    for (Waiter& waiter : waiters_) waiter.numbers.erase({&link, Via::kBus});
  }
  receiver.sent = number;
  ++published_;
}

void Receipts::OnPush(InboundLink& link) {
  ++receivers_[{&link, Via::kPush}].sent;
  ++published_;
}

bool Receipts::AreMissing() const {
  return std::ranges::any_of(receivers_, [](const auto& entry) { return entry.second.Lacks(entry.second.sent); });
}

void Receipts::Await(int64_t now_ms, std::function<void()> then) {
  assert(AreMissing());
  waiters_.push_back({{}, now_ms, std::move(then)});
  for (auto& [path, receiver] : receivers_) {
    if (!receiver.Lacks(receiver.sent)) continue;
    waiters_.back().numbers[path] = receiver.sent;
    if (!std::exchange(receiver.was_asked, true)) path.first->PushAtOnce(EncodePush({"receipts"}));
  }
}

void Receipts::OnReceipt(InboundLink& link, uint64_t on_bus, uint64_t pushed) {
  for (const Via via : {Via::kBus, Via::kPush}) {
    Receiver& receiver = receivers_[{&link, via}];
    const uint64_t number = via == Via::kBus ? on_bus : pushed;
    if (std::exchange(receiver.confirmed, number) != number) receiver.is_late = false;
  }
  Release();
}

void Receipts::Forget(InboundLink& link) {
  for (const Via via : {Via::kBus, Via::kPush}) {
    receivers_.erase({&link, via});
    for (Waiter& waiter : waiters_) waiter.numbers.erase({&link, via});
  }
  Release();
}

void Receipts::Cron(int64_t now_ms, int64_t patience_ms) {
  if (!waiters_.empty() && now_ms - waiters_.front().since_ms >= patience_ms) {
    for (const auto& [path, number] : waiters_.front().numbers)
      if (Receiver& receiver = receivers_.at(path); receiver.Lacks(number)) receiver.is_late = true;
  }
  Release();
}

void Receipts::Release() {
  const auto is_missing = [this](const auto& entry) { return receivers_.at(entry.first).Lacks(entry.second); };
  while (!waiters_.empty() && std::ranges::none_of(waiters_.front().numbers, is_missing)) {
    const std::function<void()> then = std::move(waiters_.front().then);
    waiters_.pop_front();
    then();
  }
}

}  // namespace tessera::proxy
