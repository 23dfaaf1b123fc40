// The loop that owns the process's one execution thread: turns of "wait, handle what is ready, end of turn".
// At the end of a turn the log is written and replies are flushed, once for everything the turn did. Background work
// that goes on has a turn's end of its own, so that replies do not wait for it. Only Post may be called from other
// threads.
//
// Clients' sockets are in an epoll set of the loop's own, which stays armed between requests; Asio, which arms a socket
// anew for each wait, has everything else (links, listeners, timers, signals, HTTP), and its own sets are members of
// ours. That spares a system call per request.
//
// A command may run on for long, as scripts do. Then the loop is called back amid its turn: for what is urgent, and for
// clients, who are to be told why they wait (ServeUrgent, PollClients).
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <thread>
#include <utility>
#include <vector>

#include "protocol/byte_share.h"
#include "server/base/clock.h"

struct epoll_event;

namespace boost::asio {
class io_context;
class thread_pool;
}  // namespace boost::asio

namespace tessera {

class EventLoop;

// Asio's handlers, posted tasks and timers that are served together.
class Reactor {
 public:
  explicit Reactor(EventLoop& loop);
  ~Reactor();
  Reactor(const Reactor&) = delete;

  // Any thread; runs on the loop's thread in its next turn.
  void Post(std::function<void()> task);
  // Runs `task` periodically for the life of the loop. All periodic tasks share one timer, so that an idle process
  // rarely wakes up: the period is rounded up to a multiple of 100 ms, and the first run may come sooner.
  void Every(int period_ms, std::function<void()> task);
  // Once after `delay_ms`. The returned handle cancels on destruction.
  class Timer {
   public:
    virtual ~Timer() = default;
  };
  [[nodiscard]] std::unique_ptr<Timer> After(int64_t delay_ms, std::function<void()> task);
  // Runs the handlers of all sockets and timers that are ready.
  void RunReady();
  boost::asio::io_context& io() { return *io_; }
  EventLoop& loop() { return loop_; }

 protected:
  friend class EventLoop;
  void Poll();
  void RunPosted();
  void RunPeriodic();
  bool has_work() const { return left_ || any_posted_; }

 private:
  EventLoop& loop_;
  std::unique_ptr<boost::asio::io_context> io_;
  bool left_ = false;  // handlers of Asio's are ready that had no room in the turn before
  std::atomic<bool> any_posted_ = false;
  std::mutex posted_mutex_;
  std::vector<std::function<void()>> posted_, running_;
  struct Periodic {
    uint64_t period, due;  // in beats
    std::function<void()> task;
  };
  std::vector<std::unique_ptr<Periodic>> periodic_;  // a task may add another
  uint64_t beats_seen_ = 0;
};

class EventLoop : public Reactor {
 public:
  EventLoop();
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;

  // What is served first in each turn, and also while a command runs on: the cluster's bus, listeners, the disk's
  // answers. Nothing here may run a command or change the dataset.
  Reactor& urgent() { return urgent_; }

  void Run();
  // The turn under way is ended early, with its end-of-turn work.
  void Stop() { stopped_ = true; }
  bool stopped() const { return stopped_; }
  // Runs turns until `done` says so; for start-up work (loading) that must answer clients meanwhile.
  void RunUntil(const std::function<bool()>& done);

  // Others are heard amid a command that runs on; the clock goes on for them, while the command keeps the time it was
  // given.
  void ServeUrgent();
  void PollClients();

  // Hears when a client's socket is ready, in each turn until it no longer wants to.
  class SocketWatcher {
   public:
    // After an error or a hang-up the socket is both.
    virtual void OnReady(bool readable, bool writable) = 0;
    bool is_client() const { return is_client_; }  // only these are passed to BeforeHearing

   protected:
    SocketWatcher(EventLoop& loop, int fd, bool is_client = true) : loop_(loop), fd_(fd), is_client_(is_client) {}
    ~SocketWatcher() { Want(false, false); }
    int fd() const { return fd_; }
    // The socket stays open for as long as anything is wanted. False when the system has no room for it.
    // With `read_if_ended` alone, the socket counts as readable only when the peer has stopped sending.
    bool Want(bool read, bool write, bool read_if_ended = false);

   private:
    EventLoop& loop_;
    int fd_;
    bool is_client_;
    uint32_t events_ = 0;  // as epoll knows them
  };

  // Told who will be heard next, when it is more than one; null stands for who has nothing to read. It may read the
  // sockets of the first few ahead and returns how many these are. It is told of the others when those were heard.
  using Several = std::span<SocketWatcher* const>;
  void BeforeHearing(std::function<size_t(Several)> told) { before_hearing_ = std::move(told); }
  // For that function: the socket at this place of its list needs no OnReady.
  void MarkHandled(size_t place);
  // For tests of the I/O threads: that function is called for a single socket too.
  void set_reads_one_ahead(bool on) { others_ahead_min_ = on ? 0 : 1; }

  // `next` says the monotonic instant in microseconds by which the loop must not sleep any longer, 0 = none.
  void SleepNoLongerThan(std::function<int64_t()> next) { next_wake_us_ = std::move(next); }
  // While `wait` is set, a loop with nothing to do calls it before it sleeps. It may block briefly. The requests that
  // arrive meanwhile are handled in one batch, instead of waking the loop one by one.
  void BeforeSleeping(std::function<void()> wait) { before_sleeping_ = std::move(wait); }
  // In order of registration.
  void AtEndOfTurn(std::function<void()> hook) { end_of_turn_.push_back(std::move(hook)); }
  // `slice` is called near the end of each loop iteration, and works for one slice (base/slice.h). The loop does not
  // sleep while any of them returns true.
  void AddBackgroundWork(std::function<bool()> slice) { background_.push_back(std::move(slice)); }

  // The current turn's clock reading.
  const Now& now() const {
    if (stale_) ReadNow();
    return now_;
  }
  // When the turn began; ServeUrgent moves now() on. Call it once, at the end of the turn.
  int64_t TakeTurnStartUs() { return long_turn_start_us_ != 0 ? std::exchange(long_turn_start_us_, 0) : now().mono_us; }
  // Somebody has set the wall clock. Told before anybody else reads the new time.
  void OnClockSet(std::function<void(int64_t forward_ms)> told) { clock_set_ = std::move(told); }
  // Some threads for calls that wait for others, such as asking for names: one that takes long holds up nobody else.
  // What they find comes back by Post. Throws ThreadError if not even one can be started.
  boost::asio::thread_pool& helper();
  // The memory of all links to other servers, and of the backlog's blocks that only unfinished writes keep. It causes
  // no eviction.
  const protocol::ByteShare::Total& link_bytes() const { return link_bytes_; }
  // In place of the system's clocks, for tests. Timers go by the real one.
  void UseClock(std::function<Now()> clock) { clock_ = std::move(clock); }

 private:
  friend class Reactor;
  void Turn();
  void WaitForWork();
  void WaitForReady(int timeout_ms);
  void CountBeats();
  void HearInGroups();
  void HearNext();
  void Wake();          // any thread
  int SleepMs() const;  // -1: until something is ready
  void ReadNow() const;

  const protocol::ByteShare::Total link_bytes_ = std::make_shared<size_t>(0);
  Reactor urgent_;
  int sockets_ = -1;                     // the epoll set
  std::vector<epoll_event> ready_;       // of the turn under way
  std::vector<epoll_event> rest_;        // of the turn that PollClients interrupts
  std::vector<SocketWatcher*> several_;  // place by place as in ready_
  size_t next_ = 0, told_ = 0;  // places there: who is heard next, and the end of those that may have been read ahead
  std::function<size_t(Several)> before_hearing_;
  size_t others_ahead_min_ = 1;
  int wake_ = -1;  // an eventfd, for Post
  int beat_ = -1;  // a timerfd, for Every
  uint64_t beats_ = 0;
  std::function<void()> before_sleeping_;
  std::atomic<bool> sleeping_ = false;
  std::unique_ptr<boost::asio::thread_pool> helper_;
  std::vector<std::thread> helper_threads_;
  std::vector<std::function<void()>> end_of_turn_;
  std::vector<std::function<bool()>> background_;
  std::function<int64_t()> next_wake_us_;
  mutable Now now_;  // read when first asked for in a turn, so that waiting does not age it
  int64_t long_turn_start_us_ = 0;
  mutable bool stale_ = true;
  bool stopped_ = false;
  bool busy_ = false;
  std::function<Now()> clock_;  // empty: the system's
  std::function<void(int64_t)> clock_set_;
};

}  // namespace tessera
