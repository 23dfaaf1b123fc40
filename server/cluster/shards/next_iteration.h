// Continues work in the next loop iteration. A timer without a delay would run again before any client is served.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "server/net/event_loop.h"

namespace tessera::shards {

// Destroying it cancels the task.
class NextIteration final : public EventLoop::Timer {
 public:
  NextIteration(EventLoop& loop, std::function<void()> task)
      : task_(std::make_shared<std::function<void()>>(std::move(task))) {
    loop.Post([weak = std::weak_ptr(task_)] {
      if (const auto pending = weak.lock()) (*pending)();
    });
  }

 private:
  const std::shared_ptr<std::function<void()>> task_;
};

}  // namespace tessera::shards
