#include "server/execution/offload/offloads.h"

#include <algorithm>
#include <cassert>
#include <deque>
#include <utility>

#include "protocol/resp_parser.h"
#include "server/clients/clients.h"
#include "server/execution/buffer_budget.h"
#include "server/execution/dispatcher.h"
#include "server/execution/eviction.h"
#include "server/execution/footprint.h"
#include "server/execution/offload/job.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/server_state.h"
#include "server/execution/tracking.h"
#include "server/memory/memory_meter.h"
#include "server/memory/query_memory.h"
#include "server/net/event_loop.h"
#include "server/rows/command_table.h"
#include "server/rows/request_keys.h"

namespace tessera {
namespace {

constexpr size_t kAdmittedMax = 4;
// Further reads capture their keys only when a worker is free, and writers of those keys wait until then.
constexpr size_t kCapturedMax = 64;
constexpr int kPostponedAttemptsMax = 2;
constexpr int kAbsenceMs = 100;
// After the end of its input, a client has either gone or waits for the reply. The two look the same.
constexpr int64_t kReadAfterInputUs = 10'000'000;
// Growing vectors and hash tables need this multiple of a command's work at most.
constexpr size_t kMemoryPerWork = 8, kMemoryPerTask = 256 << 10;
// A write to a string that a worker reads would copy it on the loop. From this size on, the writer waits instead.
constexpr size_t kLockedStringBytesMin = 1 << 20;

void NoteKeys(CommandContext& ctx, OffloadJob& job) {
  job.db = ctx.session.db;
  for (const RequestKey& key : RequestKeys(ctx.row, ctx.argv)) {
    const store::EntryRef entry = ctx.db().Lookup(key.name, {.touch = store::Touch::kNo});
    if (!job.keys.emplace(key.name).second || !entry) continue;
    job.memory_bound.Add(entry.TotalBytes());  // the task keeps the value if the key loses it
    job.holds_long_strings |= entry.type() == store::Type::kString && entry.string_length() >= kLockedStringBytesMin;
  }
}

}  // namespace

Offloads::Offloads(EventLoop& loop, const Services& services)
    : loop_(loop),
      services_(services),
      keyspace_(services.keyspace),
      clients_(services.clients),
      scheduler_(services.scheduler),
      server_state_(services.server_state),
      queries_(services.queries),
      buffers_(services.buffers),
      meter_(services.memory),
      queue_(loop, services.keyspace, services.clients),
      workers_(loop, [] {}, /*niceness=*/0) {
  // The workers have a full share of the processor, because writers may be waiting for them.
  workers_.SetCount([] { return kAdmittedMax + 1; });  // one more for MIGRATE
  loop.Every(kAbsenceMs, [this] { SkipAbsentClients(); });
}

Offloads::~Offloads() {
  for (const auto& job : captured_) job->task->Cancel();
  workers_.Stop();
  for (const auto& job : captured_) job->task.reset();
  keyspace_.RemoveObserver(this);
}

bool Offloads::MayPostpone(const CommandContext& ctx) {
  const Session& session = ctx.session;
  const bool is_whole_request = session.executing && session.last_command == &ctx.row && ctx.trial == nullptr;
  const bool is_in_input =
      session.link != nullptr && session.link->can_repeat_request() && !ctx.services.dispatcher.is_retrying();
  return MayBlock(ctx) && is_whole_request && is_in_input &&
         (session.offload == nullptr || session.offload->attempt <= kPostponedAttemptsMax) &&
         ctx.services.offloads.workers_.CanRunAside();
}

bool Offloads::HasStarted(const Session& session) {
  return session.offload != nullptr && session.offload->task != nullptr;
}

void Offloads::Run(CommandContext& ctx, uint64_t work, const MakeTask& make_task) {
  if (!MayPostpone(ctx)) return RunWhileAllWait(ctx, make_task);
  // Eviction must know how much memory is used outside the keyspace before the job allocates any.
  if (*memory_bound_ == 0 && buffers_.is_on()) ctx.services.eviction.DivideUsedMemory();
  Session& session = ctx.session;
  if (session.offload == nullptr) {
    FootprintBuilder footprints(services_);  // a member would keep the memory of many keys after the job
    Enqueue(session, queue_.Enter(session, footprints.Of(session, ctx.row, ctx.argv)));
  }
  Job& job = *session.offload;
  job.work = work;
  job.writes = job.place->footprint.changes_data;
  Admit();
  Wait(ctx);
  if (!job.is_admitted && (job.writes || captured_.size() >= kCapturedMax)) return;
  if (!job.arguments.Extend(ctx.argv)) {
    job.memory_bound.Set(kMemoryPerWork * work);
    return Wake(job);
  }
  Capture(ctx, make_task);
  if (job.is_admitted) Launch(job.shared_from_this(), /*may_run_slice=*/true);
}

void Offloads::RunWhileAllWait(CommandContext& ctx, const MakeTask& make_task) {
  const std::unique_ptr<OffloadTask> task = make_task(ctx.argv);
  while (task->RunSlice()) scheduler_.KeepAlive();
  scheduler_.RunAside([&task] { task->RunOnWorker(); });
  task->Finish(ctx);
  task->Cancel();
  scheduler_.RunAside([&task] { task->FreeOnWorker(); });
  MeasureMemory();
}

Offloads::Job& Offloads::Enqueue(Session& session, std::shared_ptr<ArrivalQueue::Place> place) {
  const auto is_earlier = [&place](const auto& other) { return other->place->arrival.number <= place->arrival.number; };
  const auto position = std::find_if(waiting_.rbegin(), waiting_.rend(), is_earlier).base();
  Job& job = **waiting_.insert(position, std::make_shared<Job>());
  job.place = std::move(place);
  job.memory_bound.CountIn(memory_bound_);
  session.offload = &job;
  return job;
}

// Jobs run together only while their work fits into query-memory-limit. Small ones may pass a large one that waits.
void Offloads::Admit() {
  size_t admitted = 0;
  uint64_t work = 0;
  bool has_write = false;
  const auto count = [&](const Job& job) {
    if (!job.is_admitted || job.is_absent) return;
    ++admitted;
    work += job.work;
    has_write |= job.writes && job.state != Job::State::kDone;
  };
  for (const Jobs* jobs : {&started_, &waiting_})
    for (const auto& job : *jobs) count(*job);
  const uint64_t limit = queries_.limit();
  bool large_one_waits = false;
  for (auto next = waiting_.begin(); next != waiting_.end() && admitted < kAdmittedMax;) {
    const std::shared_ptr<Job> job = *next++;
    if (job->is_admitted || job->is_absent || job->is_unwanted) continue;
    if (job->writes ? !MayAdmitWrite(has_write) : buffers_.DelaysReply(job->work)) continue;
    const bool is_small = job->work <= limit / (2 * kAdmittedMax);
    if (!is_small && (large_one_waits || (work > limit / 2 && work + job->work > limit))) {
      large_one_waits = true;
      continue;
    }
    job->is_admitted = true;
    count(*job);
    job->state == Job::State::kCaptured ? Launch(job, /*may_run_slice=*/false) : Wake(*job);
  }
}

bool Offloads::MayAdmitWrite(bool has_other_write) {
  if (!server_state_.has_replicas()) {
    pacer_.Reset();
    return true;
  }
  if (has_other_write) return false;
  const int64_t pause_ms = pacer_.PauseMs(MonotonicUs());
  if (pause_ms != 0) end_of_pause_ = loop_.After(pause_ms, [this] { loop_.Post([this] { Admit(); }); });
  return pause_ms == 0;
}

void Offloads::Wait(CommandContext& ctx) {
  ctx.session.offload->woken_us = 0;
  clients_.held().Hold(ctx.session, ctx.session.offload->own_obstacle(), ctx.now.mono_us);
  ctx.is_postponed = true;
}

void Offloads::Wake(Job& job) {
  job.woken_us = MonotonicUs();
  clients_.held().Release(job.own_obstacle());
}

void Offloads::Capture(CommandContext& ctx, const MakeTask& make_task) {
  Job& job = *ctx.session.offload;
  assert(job.state == Job::State::kNew);
  job.state = Job::State::kCaptured;
  job.began_on_replica = server_state_.is_replica();
  job.memory_bound.Set(kMemoryPerTask);
  NoteKeys(ctx, job);
  // The task uses the time of the arrival, so that it still sees the keys whose TTL has ended during the wait.
  const int64_t now_ms = keyspace_.now_ms();
  keyspace_.SetNow(std::min(now_ms, job.place->arrival.unix_ms));
  job.task = make_task(job.arguments.argv());
  keyspace_.SetNow(now_ms);
  job.holds_long_strings &= job.task->borrows_strings();
  if (!job.writes && !job.holds_long_strings) queue_.Leave(*job.place);
  if (captured_.empty()) keyspace_.AddObserver(this);
  captured_.push_back(job.shared_from_this());
}

void Offloads::Launch(const std::shared_ptr<Job>& job, bool may_run_slice) {
  assert(job->state == Job::State::kCaptured && job->is_admitted);
  job->state = Job::State::kRunning;
  job->begin_us = MonotonicUs();
  job->commands_us_at_begin = services_.stats.eventloop_commands_us;
  job->memory_bound.Add(kMemoryPerWork * job->work);
  started_.splice(started_.end(), waiting_, std::ranges::find(waiting_, job));

  const auto slice = [weak = std::weak_ptr(job)] {
    const std::shared_ptr<Job> running = weak.lock();
    return running != nullptr && !running->is_forgotten && running->task->RunSlice();
  };
  job->task->request_slices = [this, slice] { loop_.Post([this, slice] { scheduler_.Add(slice); }); };
  if (may_run_slice && !slice()) return RunOnWorker(job);
  scheduler_.Add([this, slice, job] {
    if (slice()) return true;
    RunOnWorker(job);
    return false;
  });
}

void Offloads::RunOnWorker(const std::shared_ptr<Job>& job) {
  const auto run = [job = job.get()] {
    job->task->RunOnWorker();
    job->duration_us = MonotonicUs() - job->begin_us;
    return false;
  };
  workers_.Run(run, [this, job] { OnDone(job); });
}

void Offloads::OnDone(const std::shared_ptr<Job>& job) {
  job->state = Job::State::kDone;
  if (job->is_forgotten) return Free(job);
  if (job->writes) {
    // The loop may have noticed the end late, and that time was a part of the pause.
    const int64_t elapsed_us = std::max<int64_t>(MonotonicUs() - job->begin_us, 1);
    const uint64_t commands_us = services_.stats.eventloop_commands_us;
    const uint64_t meanwhile_us = commands_us - std::min(commands_us, job->commands_us_at_begin);
    const double busy_share = static_cast<double>(meanwhile_us) / static_cast<double>(elapsed_us);
    pacer_.OnEnd(job->begin_us, job->duration_us, busy_share);
  }
  MeasureMemory();
  Wake(*job);
  queue_.ResumeNow(job->place);
  Admit();
}

void Offloads::Continue(CommandContext& ctx) {
  Session& session = ctx.session;
  Job& job = *session.offload;
  job.is_absent = false;
  queue_.SetAside(*job.place, false);
  if (job.is_unwanted) {
    Forget(session);
    return ctx.reply.Error("ERR The client has closed its connection, so this long read was dropped");
  }
  if (job.state == Job::State::kCaptured || job.state == Job::State::kRunning) return Wait(ctx);
  if (job.state == Job::State::kDone) {
    if (IsResultValid(ctx, job)) return Finish(ctx, job);
    StartAgain(session);
    ++ctx.stats.long_command_restarts;
  }
  // The first call of the handler has counted its lookups.
  const uint64_t hits = ctx.stats.keyspace_hits, misses = ctx.stats.keyspace_misses;
  ctx.row.handler(ctx);
  ctx.stats.keyspace_hits = hits;
  ctx.stats.keyspace_misses = misses;
  if (!ctx.is_postponed) Forget(session);
}

// The new attempt inherits the worker and the place.
void Offloads::StartAgain(Session& session) {
  const std::shared_ptr<Job> failed = session.offload->shared_from_this();
  Job& job = Enqueue(session, failed->place);
  job.attempt = failed->attempt + 1;
  job.is_admitted = true;
  failed->holds_long_strings = false;
  End(failed);
}

bool Offloads::IsResultValid(CommandContext& ctx, const Job& job) const {
  // A former primary may have read writes that its successor does not have.
  if (job.began_on_replica != server_state_.is_replica() || job.task->IsVoid(ctx)) return false;
  if (!job.writes) return true;
  for (const std::string& key : job.keys) ctx.db().Lookup(key, {.touch = store::Touch::kNo});  // it may have expired
  return !job.keys_have_changed;
}

void Offloads::Finish(CommandContext& ctx, Job& job) {
  // The client may cache the reply, and has missed the invalidation or got it too early.
  if (job.keys_have_changed && ctx.session.tracking != nullptr && ctx.row.has(kReadOnly))
    for (const std::string& key : job.keys) ctx.services.tracking.OnOutdatedRead(ctx.session, key);
  job.task->Finish(ctx);
  ctx.offloaded_us = job.duration_us;
  ++ctx.stats.long_commands;
  Forget(ctx.session);
}

void Offloads::Forget(Session& session) {
  if (queue_.is_busy()) queue_.Forget(session);
  if (session.offload == nullptr) return;
  const std::shared_ptr<Job> job = std::exchange(session.offload, nullptr)->shared_from_this();
  if (!job->holds_long_strings) queue_.Leave(*job->place);
  End(job);
}

void Offloads::End(const std::shared_ptr<Job>& job) {
  job->is_forgotten = true;
  job->woken_us = 0;
  if (job->state == Job::State::kNew || job->state == Job::State::kCaptured) waiting_.remove(job);
  // A client can be closed within a change of the keyspace, where the task must not stop observing.
  loop_.Post([this, job, state = job->state] {
    if (state == Job::State::kNew) return Admit();
    if (state != Job::State::kRunning) return Free(job);
    if (job->state == Job::State::kRunning) job->task->Cancel();
  });
}

void Offloads::OnEndOfInput(Session& session, bool reads_replies) {
  Job* job = session.offload;
  ArrivalQueue::Place* place = job != nullptr ? job->place.get() : queue_.PlaceOf(session);
  if (place != nullptr && !place->client_has_left) OnClientLeft(session, *place);
  if (job == nullptr || job->writes) return;
  if (job->input_ended_us == 0) job->input_ended_us = loop_.now().mono_us;
  if (!reads_replies) Drop(*job);
}

// The input begins with the request that waits.
void Offloads::OnClientLeft(const Session& session, ArrivalQueue::Place& place) {
  using Status = protocol::ParseResult::Status;
  FootprintBuilder footprints(services_);
  const Footprint& later_writes = footprints.Begin();
  std::string_view input = session.link->PendingInput();
  const int databases = server_state_.DatabaseCountFor(session);
  int db = session.db;
  protocol::RequestParser parser;
  std::vector<std::string_view> argv;
  std::deque<std::string> arguments;
  for (bool is_first = true; !input.empty();) {
    const protocol::ParseResult result = parser.Parse(input, argv);
    if (result.status != Status::kCommand && result.status != Status::kEmpty) break;
    input.remove_prefix(result.consumed);
    if (result.status == Status::kEmpty || std::exchange(is_first, false)) continue;
    const CommandRow* row = ExecutableRow(services_.commands.Find(argv), argv.size());
    if (row == nullptr) continue;
    db = DatabaseAfter(*row, argv, db, databases);
    if (!ChangesKeys(*row, argv)) continue;
    // The arguments of an inline command are in the parser, which reuses that memory.
    for (std::string_view& argument : argv) argument = arguments.emplace_back(argument);
    footprints.AddCommand(db, databases, *row, argv, /*has_followers=*/false);
  }
  queue_.OnClientLeft(place, later_writes);
}

void Offloads::Drop(Job& job) {
  if (!job.is_forgotten && !std::exchange(job.is_unwanted, true)) Wake(job);
}

void Offloads::Free(const std::shared_ptr<Job>& job) {
  job->task->Cancel();
  const auto free = [ended = job.get()] {
    ended->task->FreeOnWorker();
    ended->arguments = {};
    return false;
  };
  workers_.Run(free, [this, job] {
    job->task.reset();
    MeasureMemory();
    job->memory_bound.Set(0);
    started_.remove(job);
    captured_.remove(job);
    if (captured_.empty()) keyspace_.RemoveObserver(this);
    if (job->holds_long_strings) queue_.Leave(*job->place);
    Admit();
  });
}

void Offloads::SkipAbsentClients() {
  const int64_t now_us = loop_.now().mono_us;
  for (const Jobs* jobs : {&started_, &waiting_}) {
    for (const auto& job : *jobs) {
      const bool runs_without_client = job->state == Job::State::kRunning && job->input_ended_us != 0;
      if (runs_without_client && now_us - std::max(job->input_ended_us, job->begin_us) > kReadAfterInputUs) Drop(*job);
      if (job->woken_us == 0 || now_us - job->woken_us < int64_t{kAbsenceMs} * 1000) continue;
      job->is_absent = true;
      if (job->state == Job::State::kNew) job->is_admitted = false;
      // A lock or a claim may end only after a later request. And a client may never read its earlier replies.
      const std::optional<Obstacle::Reason> reason = clients_.held().ReasonOf(*clients_.Find(job->place->session_id));
      queue_.SetAside(*job->place, !reason || reason == Obstacle::Reason::kLock || reason == Obstacle::Reason::kClaim);
    }
  }
  if (!waiting_.empty()) Admit();
  queue_.EndUnusedPlaces();
}

void Offloads::MeasureMemory() {
  if (buffers_.is_on()) meter_.Measure();
}

void Offloads::OnChange(int db, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  if (kind == store::ChangeKind::kForm) return;
  for (const auto& job : captured_) job->keys_have_changed = job->keys_have_changed || job->Reads(db, key);
}

void Offloads::OnFlush(int db) {
  for (const auto& job : captured_) job->keys_have_changed |= job->db == db;
}

void Offloads::OnSwap(int first, int second) {
  OnFlush(first);
  OnFlush(second);
}

}  // namespace tessera
