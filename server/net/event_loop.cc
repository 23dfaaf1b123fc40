#include "server/net/event_loop.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <cerrno>
#include <cstdlib>
#include <stdexcept>
#include <system_error>
#include <utility>

#include "server/base/thread.h"
#include "server/net/prompt_thread.h"
#include "server/net/socket_calls.h"

namespace tessera {
namespace {

// Heard per turn before replies are flushed: bounds how long a reply waits behind other clients' requests.
constexpr int kReadyPerTurn = 256;
// Who sends no more is heard so often at once, to come to its end.
constexpr int kLastReads = 16;
// The period of the timer for periodic tasks. It also ends each sleep: a timeout of epoll_wait would make the kernel
// start a timer for each request.
constexpr int kBeatMs = 100;
constexpr size_t kHelpers = 8;
// The wall clock is corrected by less than this all the time. More is a step: somebody has set it.
constexpr int64_t kClockStepMs = 500;

// Asio does not tell which epoll set is its own: it is the one that a descriptor given to Asio can be taken out of.
int EpollSetOf(boost::asio::io_context& io) {
  boost::asio::posix::stream_descriptor probe(io, eventfd(0, EFD_CLOEXEC));
  for (int fd = 0; fd < 1 << 16; ++fd)
    if (epoll_ctl(fd, EPOLL_CTL_DEL, probe.native_handle(), nullptr) == 0) return fd;
  throw std::runtime_error("Boost.Asio does not wait by epoll here");
}

void Add(int epoll_set, int fd, uint32_t events, void* tag = nullptr) {
  epoll_event event{.events = events, .data = {.ptr = tag}};
  if (epoll_ctl(epoll_set, EPOLL_CTL_ADD, fd, &event) != 0)
    throw std::system_error(errno, std::generic_category(), "epoll_ctl");
}

// The client sends no more than what can be read now, or the connection is broken.
bool HasEnded(const epoll_event& event) {
  return event.data.ptr != nullptr && (event.events & (EPOLLRDHUP | EPOLLERR | EPOLLHUP)) != 0;
}

bool IsOfLivingClient(const epoll_event& event) {
  return event.data.ptr != nullptr && event.events != 0 && !HasEnded(event);
}

void Hear(const epoll_event& event) {
  const bool broken = (event.events & (EPOLLERR | EPOLLHUP)) != 0;
  static_cast<EventLoop::SocketWatcher*>(event.data.ptr)
      ->OnReady(broken || (event.events & (EPOLLIN | EPOLLRDHUP)) != 0, broken || (event.events & EPOLLOUT) != 0);
}

class OnceTimer : public Reactor::Timer {
 public:
  OnceTimer(boost::asio::io_context& io, int64_t delay_ms, std::function<void()> task)
      : timer_(io, std::chrono::milliseconds(delay_ms)) {
    // Asio cannot cancel a timer that has expired and whose handler waits in its queue.
    timer_.async_wait([task = std::move(task), alive = std::weak_ptr(alive_)](const boost::system::error_code& error) {
      if (!error && !alive.expired()) task();
    });
  }

 private:
  boost::asio::steady_timer timer_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace

// Descriptors are touched by the loop's thread only.
Reactor::Reactor(EventLoop& loop)
    : loop_(loop), io_(std::make_unique<boost::asio::io_context>(BOOST_ASIO_CONCURRENCY_HINT_UNSAFE_IO)) {
  // Without work Asio would not empty its epoll set, which would then wake the loop again and again.
  io_->get_executor().on_work_started();
}

Reactor::~Reactor() = default;

void Reactor::Post(std::function<void()> task) {
  {
    std::lock_guard lock(posted_mutex_);
    posted_.push_back(std::move(task));
  }
  any_posted_ = true;
  loop_.Wake();
}

void Reactor::Every(int period_ms, std::function<void()> task) {
  const auto period = static_cast<uint64_t>((period_ms + kBeatMs - 1) / kBeatMs);
  periodic_.push_back(std::make_unique<Periodic>(Periodic{period, loop_.beats_ + period, std::move(task)}));
}

void Reactor::RunPeriodic() {
  if (std::exchange(beats_seen_, loop_.beats_) == loop_.beats_) return;
  for (size_t i = 0; i < periodic_.size() && !loop_.stopped(); ++i) {
    Periodic& periodic = *periodic_[i];
    if (periodic.due > loop_.beats_) continue;
    periodic.due = loop_.beats_ + periodic.period;
    periodic.task();
  }
}

std::unique_ptr<Reactor::Timer> Reactor::After(int64_t delay_ms, std::function<void()> task) {
  return std::make_unique<OnceTimer>(*io_, delay_ms, std::move(task));
}

void Reactor::RunReady() { io_->poll(); }

void Reactor::Poll() {
  int handled = 0;
  while (!loop_.stopped() && handled < kReadyPerTurn && io_->poll_one() != 0) ++handled;
  left_ = handled == kReadyPerTurn;
  RunPeriodic();
}

void Reactor::RunPosted() {
  if (!any_posted_) return;
  any_posted_ = false;
  {
    std::lock_guard lock(posted_mutex_);
    running_.swap(posted_);
  }
  for (auto& task : running_)
    if (!loop_.stopped()) task();
  running_.clear();
}

EventLoop::EventLoop()
    : Reactor(*this),
      urgent_(*this),
      sockets_(epoll_create1(EPOLL_CLOEXEC)),
      wake_(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)),
      beat_(timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC)) {
  Add(sockets_, EpollSetOf(io()), EPOLLIN);
  Add(sockets_, EpollSetOf(urgent_.io()), EPOLLIN);
  Add(sockets_, wake_, EPOLLIN | EPOLLET);  // each write is heard once, and nobody reads
  Add(sockets_, beat_, EPOLLIN, &beat_);
  constexpr timespec kBeat{.tv_sec = 0, .tv_nsec = kBeatMs * 1'000'000L};
  constexpr itimerspec kBeats{.it_interval = kBeat, .it_value = kBeat};
  if (timerfd_settime(beat_, 0, &kBeats, nullptr) != 0)
    throw std::system_error(errno, std::generic_category(), "timerfd_settime");
}

EventLoop::~EventLoop() {
  if (helper_ != nullptr) helper_->stop();
  for (std::thread& thread : helper_threads_) thread.join();
  helper_.reset();
  close(sockets_);
  close(wake_);
  close(beat_);
}

void EventLoop::Wake() {
  if (sleeping_) eventfd_write(wake_, 1);
}

boost::asio::thread_pool& EventLoop::helper() {
  if (helper_ == nullptr) helper_ = std::make_unique<boost::asio::thread_pool>(0);
  try {
    while (helper_threads_.size() < kHelpers) helper_threads_.push_back(SpawnThread([this] { helper_->attach(); }));
  } catch (const ThreadError&) {
    if (helper_threads_.empty()) throw;
  }
  return *helper_;
}

void EventLoop::Run() {
  MakeThreadPrompt();
  while (!stopped_) Turn();
}

void EventLoop::RunUntil(const std::function<bool()>& done) {
  while (!stopped_ && !done()) Turn();
}

bool EventLoop::SocketWatcher::Want(bool read, bool write, bool read_if_ended) {
  const uint32_t events = (read ? EPOLLIN : 0u) | (read || read_if_ended ? EPOLLRDHUP : 0u) | (write ? EPOLLOUT : 0u);
  if (events == events_) return true;
  const int operation = events_ == 0 ? EPOLL_CTL_ADD : events == 0 ? EPOLL_CTL_DEL : EPOLL_CTL_MOD;
  epoll_event event{.events = events, .data = {.ptr = this}};
  if (epoll_ctl(loop_.sockets_, operation, fd_, &event) != 0) return false;
  events_ = events;
  // Who no longer wants to hear may be gone when the turn comes to it.
  if (events != 0) return true;
  for (std::vector<epoll_event>* list : {&loop_.ready_, &loop_.rest_})
    for (epoll_event& other : *list)
      if (other.data.ptr == this) other.events = 0;
  std::replace(loop_.several_.begin(), loop_.several_.end(), this, static_cast<SocketWatcher*>(nullptr));
  return true;
}

int EventLoop::SleepMs() const {
  const int64_t wake_us = next_wake_us_ ? next_wake_us_() : 0;
  if (wake_us == 0) return -1;
  const int64_t ms = (std::max<int64_t>(wake_us - MonotonicUs(), 0) + 999) / 1000;
  return ms > kBeatMs ? -1 : static_cast<int>(ms);
}

void EventLoop::ReadNow() const {
  const Now before = now_;
  now_ = clock_ ? clock_() : ReadClock();
  stale_ = false;
  const int64_t forward_ms = (now_.unix_ms - before.unix_ms) - (now_.mono_ms() - before.mono_ms());
  if (before.mono_us != 0 && std::abs(forward_ms) >= kClockStepMs && clock_set_) clock_set_(forward_ms);
}

[[gnu::always_inline]] inline void EventLoop::WaitForReady(int timeout_ms) {
  epoll_event ready[kReadyPerTurn];  // mostly one or two are, and a list would be cleared for all of them
  const int count = WaitForEvents(sockets_, ready, kReadyPerTurn, timeout_ms);
  ready_.assign(ready, ready + std::max(count, 0));
  for (epoll_event& event : ready_) {
    if (event.data.ptr != &beat_) continue;
    event.data.ptr = nullptr;  // not a client
    CountBeats();
  }
}

void EventLoop::CountBeats() {
  uint64_t beats = 0;
  if (read(beat_, &beats, sizeof beats) != sizeof beats) return;
  beats_ += beats;
  left_ = true;  // The timer is no longer readable, and a long command may be running.
}

[[gnu::always_inline]] inline void EventLoop::WaitForWork() {
  const auto must_stay_awake = [this] { return busy_ || has_work() || urgent_.has_work(); };
  if (before_sleeping_ && !must_stay_awake()) [[unlikely]] {
    WaitForReady(0);
    if (!ready_.empty()) return;
    before_sleeping_();
  }
  sleeping_ = true;
  WaitForReady(must_stay_awake() ? 0 : SleepMs());
  sleeping_ = false;
}

void EventLoop::HearNext() {
  if (const epoll_event& event = ready_[next_++]; IsOfLivingClient(event)) Hear(event);
}

void EventLoop::MarkHandled(size_t place) { ready_[next_ + place].events = 0; }

void EventLoop::HearInGroups() {
  several_.clear();
  for (const epoll_event& event : ready_) {
    auto* const watcher = static_cast<SocketWatcher*>(event.data.ptr);
    const bool sends = IsOfLivingClient(event) && (event.events & EPOLLIN) != 0 && watcher->is_client();
    several_.push_back(sends ? watcher : nullptr);
  }
  while (next_ < ready_.size() && !stopped_) {
    if (next_ >= told_ && next_ + others_ahead_min_ < ready_.size() && before_hearing_)
      told_ = next_ + before_hearing_(Several(several_).subspan(next_));
    HearNext();
  }
  next_ = told_ = 0;
}

void EventLoop::Turn() {
  stale_ = true;
  WaitForWork();

  // Everything but clients comes first: after a pause the cluster's bus may tell that they are no longer to be served.
  // What failed at once within Asio makes no set ready, hence the look there when nothing else is; and when many are
  // ready Asio's set may be among those that had no room.
  const bool only_clients =
      std::all_of(ready_.begin(), ready_.end(), [](const epoll_event& event) { return event.data.ptr != nullptr; });
  if (ready_.empty() || ready_.size() == kReadyPerTurn || !only_clients || left_ || urgent_.left_) {
    urgent_.Poll();
    Poll();
  }
  // Those that have ended are heard first, and to their end, so that nobody's request finds a client that has gone.
  for (const epoll_event& event : ready_)
    for (int i = 0; HasEnded(event) && i < kLastReads && !stopped_; ++i) Hear(event);
  HearInGroups();
  const bool heard = !ready_.empty();
  ready_.clear();
  urgent_.RunPosted();
  RunPosted();
  // Replies do not wait for background work, which is then a turn of its own.
  if (busy_ && heard) {
    for (auto& hook : end_of_turn_) hook();
    stale_ = true;
  }
  busy_ = false;
  for (auto& slice : background_) busy_ |= slice();
  for (auto& hook : end_of_turn_) hook();
}

void EventLoop::ServeUrgent() {
  if (long_turn_start_us_ == 0) long_turn_start_us_ = now().mono_us;
  stale_ = true;
  CountBeats();
  urgent_.Poll();
  urgent_.RunPosted();
}

void EventLoop::PollClients() {
  // The sockets of these may have been read ahead, and would not be ready again.
  while (next_ < told_ && !stopped_) HearNext();
  // The turn reads its list on when this is over.
  ready_.swap(rest_);
  WaitForReady(0);
  for (const epoll_event& event : ready_)
    if (event.data.ptr != nullptr && event.events != 0 && !stopped_) Hear(event);
  ready_.clear();
  ready_.swap(rest_);
}

}  // namespace tessera
