// Executes plain reads on one of the I/O threads. Nothing writes while those run, so they need no locks.
//
//   main thread:  Open (the gates for all)  ->  each thread: Execute, for some clients  ->  main thread: Publish
//
// A command with the flag kPlainRead runs its usual handler. That handler gets keys only through CommandContext::Find
// and FindUntouched, and changes nothing. The reader collects the statistics and the uses of keys for Publish.
// If a read needs anything else, such as the deletion of an expired key, its reply is taken back. The main thread then
// executes it, and the rest of its pipeline.
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <span>
#include <string_view>
#include <vector>

#include "server/acl/request.h"
#include "server/base/clock.h"
#include "server/execution/context.h"
#include "server/records/main_thread_reason.h"

namespace tessera {

class alignas(64) ParallelReader {
 public:
  // What holds for all threads until they have finished.
  struct Batch {
    Now now;
    size_t output_bytes_max;  // for each thread
    bool has_uncommitted_keys;
  };
  // Returns nothing if only the main thread may execute reads now. It may evict keys and close clients.
  static std::optional<Batch> Open(Services& services, const Now& iteration_start, size_t threads);

  // Executes the leading plain reads, and returns their number. `keys` has the first argument of each request. The
  // texts of the arguments must stay until Publish.
  size_t Execute(Services& services, const Batch& batch, Session& session,
                 std::span<const std::vector<std::string_view>> requests, std::span<const store::KeyRef> keys);
  // Why Execute has stopped early.
  std::optional<MainThreadReason> reason() const { return reason_; }
  // While the result lives, this thread may change the client's output.
  protocol::ByteShare::Deferral TakeOutputOf(Session& session) { return session.out.DeferCounting(output_growth_); }

  // Call it before any key changes. `is_of_main_thread`: whether that thread has used this reader.
  void Publish(Services& services, const Batch& batch, bool is_of_main_thread);

  // ---- for handlers
  store::EntryRef Find(const CommandContext& context, std::string_view key, store::Touch touch);
  void LeaveToMainThread(MainThreadReason reason) { reason_ = reason_.value_or(reason); }

 private:
  struct Call {
    Session* session = nullptr;
    const CommandRow* row = nullptr;
    std::vector<std::string_view> argv;
    int64_t duration_us = 0;
    size_t reply_bytes = 0;
  };
  struct EqualCalls {
    const CommandRow* row;
    int64_t duration_us;
    uint64_t count;
  };
  struct Use {
    store::Database* db;
    store::EntryRef entry;
  };
  struct Replies {
    Session* session;
    size_t bytes;
  };

  std::optional<MainThreadReason> Judge(Services& services, const Batch& batch, const Session& session,
                                        const CommandRow* row, Argv argv);
  void CallHandler(CommandContext& context);
  void Count(const CommandContext& context, int64_t duration_us, size_t reply_bytes);
  void PublishCalls(Services& services, const Batch& batch);

  // Of the running command.
  const store::KeyRef* first_key_ = nullptr;
  size_t output_end_ = 0;  // the client's output should not grow beyond this size
  std::optional<MainThreadReason> reason_;

  // Since the last Publish.
  uint64_t hits_ = 0, misses_ = 0;
  size_t output_growth_ = 0;  // of the memory of all outputs; it wraps around if they shrink
  std::vector<Use> uses_;
  std::vector<Replies> replies_;     // only if the reply barrier must see each
  std::vector<Call> notable_calls_;  // a log or an observer needs their arguments
  std::vector<EqualCalls> other_calls_;
  uint64_t other_call_count_ = 0;
  Call sample_;  // a random one of the other calls

  acl::Request acl_request_;
  ThriftyClock clock_;
  std::minstd_rand random_;  // NOLINT: the samples need not be unpredictable
};

}  // namespace tessera
