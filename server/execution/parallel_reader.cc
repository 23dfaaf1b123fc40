#include "server/execution/parallel_reader.h"

#include <algorithm>
#include <utility>

#include "server/acl/users.h"
#include "server/clients/clients.h"
#include "server/execution/buffer_budget.h"
#include "server/execution/command_accounting.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/dispatcher.h"
#include "server/memory/memory_meter.h"
#include "server/store/check.h"

namespace tessera {
namespace {

// Whether a read would do nothing to this client but add its reply.
bool IsInPlainState(const Session& session) {
  const bool has_mode = session.transaction.open || session.reply_mode != ReplyMode::kOn || session.asking ||
                        session.import_source || session.offload != nullptr;
  const bool listens = session.subscribed.any() || session.monitoring || session.tracking != nullptr;
  return session.kind == SessionKind::kNormal && session.logged_in() && !has_mode && !listens;
}

std::optional<MainThreadReason> ReasonOfEntry(store::EntryRef entry, int64_t now_ms) {
  constexpr size_t kElementBytesMax = 64 << 10;
  const auto is_due = [now_ms](int64_t at_ms) { return at_ms != store::kNoExpiry && at_ms <= now_ms; };
  if (is_due(entry.expiry_ms())) return MainThreadReason::kExpiredKeys;
  if (entry.is_compressed()) return MainThreadReason::kColdValues;
  const store::Object* object = entry.object();
  if (object == nullptr) return std::nullopt;
  if (object->type() >= store::Type::kStream) return MainThreadReason::kOtherCommands;
  if (is_due(object->FirstElementExpiryMs())) return MainThreadReason::kExpiredKeys;
  if (object->MemoryBytes() > object->size() * kElementBytesMax) return MainThreadReason::kLargeValues;
  return std::nullopt;
}

}  // namespace

std::optional<ParallelReader::Batch> ParallelReader::Open(Services& services, const Now& iteration_start,
                                                          size_t threads) {
  if (services.unit.under_way()) return std::nullopt;
  Dispatcher& dispatcher = services.dispatcher;
  dispatcher.CatchUp(iteration_start.mono_us);
  const Now now = {dispatcher.UnixMs(iteration_start), dispatcher.last_us()};
  services.keyspace.SetNow(now.unix_ms);
  if (!dispatcher.gates().AreOpenToReads(now.mono_us)) return std::nullopt;
  const bool has_uncommitted_keys = services.commits.tracks() && services.commits.has_pending();
  if (has_uncommitted_keys) services.commits.IndexKeys();
  // The limits for buffers see the new replies only after the batch.
  constexpr size_t kShareOfLimit = 4;
  size_t limit = 256 << 20;
  if (services.buffers.is_on()) limit = std::min(limit, services.buffers.BudgetBytes());
  if (services.client_limits.on()) limit = std::min(limit, services.client_limits.limit());
  return Batch{now, limit / kShareOfLimit / threads, has_uncommitted_keys};
}

size_t ParallelReader::Execute(Services& services, const Batch& batch, Session& session,
                               std::span<const std::vector<std::string_view>> requests,
                               std::span<const store::KeyRef> keys) {
  reason_ = MainThreadReason::kClientState;
  if (!IsInPlainState(session)) return 0;
  reason_.reset();
  const size_t output_begin = session.out.size();
  const auto room = static_cast<int64_t>(batch.output_bytes_max - output_growth_);
  output_end_ = output_begin + static_cast<size_t>(std::max<int64_t>(room, 0));
  const protocol::ByteShare::Deferral output = TakeOutputOf(session);
  protocol::ReplyWriter reply(&session.out, session.reply.version());
  size_t executed = 0;
  for (int64_t begin_us = clock_.NowUs(); executed < requests.size(); ++executed) {
    const Argv argv = requests[executed];
    const CommandRow* row = ExecutableRow(services.commands.Find(argv), argv.size());
    first_key_ = &keys[executed];
    reason_ = Judge(services, batch, session, row, argv);
    if (reason_) break;
    const size_t replied = session.out.size();
    CommandContext context{*row, argv, session, reply, services.keyspace, batch.now, services};
    CallHandler(context);
    if (reason_) break;
    const int64_t end_us = clock_.NowUs();
    Count(context, end_us - std::exchange(begin_us, end_us), session.out.size() - replied);
  }
  if (executed == 0 || !services.commits.tracks()) return executed;
  if (replies_.empty() || replies_.back().session != &session) replies_.push_back({&session, 0});
  replies_.back().bytes += session.out.size() - output_begin;
  return executed;
}

inline std::optional<MainThreadReason> ParallelReader::Judge(Services& services, const Batch& batch,
                                                             const Session& session, const CommandRow* row, Argv argv) {
  using enum MainThreadReason;
  constexpr size_t kArgumentsMax = 1024;
  if (row == nullptr) return kErrors;
  if (!row->has(kPlainRead)) return row->has(kWrite) ? kWrites : kOtherCommands;
  if (argv.size() > kArgumentsMax) return kLargeValues;
  if (!session.user->unlimited() &&
      !services.users.Judge(*session.user, *row, argv, session.db, acl_request_).allowed())
    return kErrors;
  if (!services.dispatcher.gates().ServesRead(session, first_key_->slot())) return kOtherSlots;
  // The keys of a plain read are its first argument, or all of them.
  const Argv keys = argv.subspan(1, row->keys[0].last_key == 0 ? 1 : argv.size() - 1);
  const auto is_elsewhere = [&](auto key) { return services.keyspace.Prepare(key).slot() != first_key_->slot(); };
  if (services.in_cluster() && std::ranges::any_of(keys.subspan(1), is_elsewhere)) return kOtherSlots;
  const auto is_pending = [&](std::string_view key) { return services.commits.IsPending(key); };
  if (batch.has_uncommitted_keys && std::ranges::any_of(keys, is_pending)) return kUncommittedKeys;
  return std::nullopt;
}

inline void ParallelReader::CallHandler(CommandContext& context) {
  const protocol::ReplyWriter::Deferred reply_begin = context.reply.Here();
  const uint64_t hits = hits_, misses = misses_;
  const size_t uses = uses_.size();
  context.parallel = this;
  context.row.handler(context);
  STORE_CHECK(context.propagation == CommandContext::Propagation::kAsChanged);
  if (context.reply.error_count() != 0) LeaveToMainThread(MainThreadReason::kErrors);
  if (!reason_) return;
  context.reply.Discard(reply_begin);
  hits_ = hits;
  misses_ = misses;
  uses_.resize(uses);
}

// A key that is left to the main thread looks missing, so that the handler ends soon.
[[gnu::noinline]] store::EntryRef ParallelReader::Find(const CommandContext& context, std::string_view key,
                                                       store::Touch touch) {
  if (context.session.out.size() >= output_end_) LeaveToMainThread(MainThreadReason::kLargeValues);
  if (reason_) return {};
  store::Database& db = context.keyspace.db(context.session.db);
  const bool is_first = key.data() == first_key_->text().data() && key.size() == first_key_->text().size();
  const store::EntryRef entry = is_first ? db.Peek(*first_key_) : db.Peek(key);
  ++(entry ? hits_ : misses_);
  if (!entry) {
    if ((context.config.notify_keyspace_events & config::kNotifyKeyMiss) != 0) reason_ = MainThreadReason::kMissEvents;
    return {};
  }
  reason_ = ReasonOfEntry(entry, context.now.unix_ms);
  if (reason_) return {};
  if (touch == store::Touch::kYes && db.UseWouldChangeAnything(entry)) uses_.push_back({&db, entry});
  return entry;
}

inline void ParallelReader::Count(const CommandContext& context, int64_t duration_us, size_t reply_bytes) {
  Session& session = context.session;
  const CommandRow* row = &context.row;
  session.last_command = row;
  session.last_command_parent = nullptr;
  session.inline_request = false;
  const auto describe = [&](Call& call) {
    call.argv.assign(context.argv.begin(), context.argv.end());
    call = {&session, row, std::move(call.argv), duration_us, reply_bytes};
  };
  if (NeedsOwnRecord(context, duration_us, reply_bytes)) return describe(notable_calls_.emplace_back());
  ++session.commands;
  if (random_() * ++other_call_count_ <= std::minstd_rand::max()) describe(sample_);
  constexpr size_t kSearchedMax = 16;
  for (size_t i = other_calls_.size() - std::min(other_calls_.size(), kSearchedMax); i < other_calls_.size(); ++i) {
    if (other_calls_[i].row != row || other_calls_[i].duration_us != duration_us) continue;
    ++other_calls_[i].count;
    return;
  }
  other_calls_.push_back({row, duration_us, 1});
}

void ParallelReader::Publish(Services& services, const Batch& batch, bool is_of_main_thread) {
  *services.clients.buffer_bytes() += output_growth_;
  if (!is_of_main_thread) services.memory.AddFromOtherThread(output_growth_);
  output_growth_ = 0;
  services.stats.keyspace_hits += std::exchange(hits_, 0);
  services.stats.keyspace_misses += std::exchange(misses_, 0);
  for (size_t i = 0; i < uses_.size(); ++i) {
    if (i + store::kPrefetchMax < uses_.size()) uses_[i + store::kPrefetchMax].entry.Prefetch();
    uses_[i].db->CountUse(uses_[i].entry);
  }
  for (const Replies& replies : replies_) replies.session->link->SubmitReply(replies.bytes, /*position=*/0);
  PublishCalls(services, batch);
  replies_.clear();
  uses_.clear();
  constexpr size_t kKeptUsesMax = 8192;
  if (notable_calls_.empty() && uses_.capacity() <= kKeptUsesMax) return;
  const size_t used_before = services.memory.Estimate();
  notable_calls_ = std::vector<Call>();
  uses_.shrink_to_fit();
  if (!is_of_main_thread) services.memory.AddFromOtherThread(used_before - services.memory.Estimate());
}

void ParallelReader::PublishCalls(Services& services, const Batch& batch) {
  const auto context_of = [&](const Call& call) {
    return CommandContext{*call.row,         call.argv, *call.session, call.session->reply,
                          services.keyspace, batch.now, services};
  };
  services.stats.io_threaded_commands += notable_calls_.size() + other_call_count_;
  for (const Call& call : notable_calls_)
    RecordCommand(context_of(call), *call.session,
                  {.duration_us = call.duration_us, .reply_bytes = call.reply_bytes, .ran_on_main_thread = false});
  if (other_call_count_ == 0) return;
  for (const auto& [row, duration_us, count] : other_calls_) {
    const Tally tally = {.calls = count, .usec = duration_us * static_cast<int64_t>(count), .latency_us = duration_us};
    AddToStatistics(services, *row, tally);
  }
  other_calls_.clear();
  if (services.activity.sampler.Count(static_cast<int64_t>(std::exchange(other_call_count_, 0))))
    SampleCommand(context_of(sample_), *sample_.session, sample_.argv, sample_.duration_us, /*is_due=*/true);
}

}  // namespace tessera
