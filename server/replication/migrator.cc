#include "server/replication/migrator.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "persistence/rdb/dump.h"
#include "protocol/request_writer.h"
#include "protocol/resp_reply.h"
#include "server/base/reused_buffer.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/execution/execution_unit.h"
#include "server/net/event_loop.h"
#include "server/net/tcp_link.h"
#include "server/records/stats.h"
#include "server/replication/replication.h"
#include "server/rows/command_table.h"
#include "server/store/keyspace.h"
#include "server/values/value_walk.h"

namespace tessera {
namespace {

constexpr int64_t kPauseCheckMs = 10;
constexpr int64_t kIdleLinkMs = 10'000;
constexpr size_t kIdleLinksMax = 64;

}  // namespace

// A connection to a target; idle in the cache or working for one job.
struct Migrator::Link {
  std::string target;  // host:port
  std::shared_ptr<TcpLink> tcp;
  protocol::ReplyParser parser;
  std::string buffer;
  std::weak_ptr<Job> job;
  int64_t db = 0;  // selected over there
  bool connected = false;
  int64_t last_used_ms = 0;  // monotonic
};

struct Migrator::Job {
  enum class Awaited : uint8_t { kAuth, kSelect, kRestore };

  Request request;
  uint64_t session_id = 0;  // 0: nobody waits for the answer any more
  std::shared_ptr<Link> link;
  std::unique_ptr<EventLoop::Timer> timer;
  uint64_t timer_number = 0;
  size_t unsent = 0;  // when the timer was set
  bool link_was_idle = false, retried = false, heard = false;
  std::deque<Awaited> awaited;
  // Of the request's keys, in its order. Sent ones are answered in the order of their sending.
  std::vector<std::string_view> sent, arrived;
  size_t answered = 0;
  // Valkey refuses hashes whose fields expire in Redis's words, and takes them in its own.
  persistence::FieldExpiryWords words = persistence::FieldExpiryWords::kRedis;
  std::vector<std::string_view> refused;
  std::string error;  // the first one
};

Migrator::Migrator(EventLoop& loop, Services& services) : loop_(loop), services_(services) {
  loop_.Every(1000, [this] { DropIdleLinks(); });
}

Migrator::~Migrator() = default;

[[gnu::noinline]] bool Migrator::Concerns(const Session& session, const CommandRow& row,
                                          std::span<const std::string_view> argv) {
  if (session.kind != SessionKind::kNormal) return false;
  if (row.has(kEndsTransaction)) {
    std::vector<std::string_view> words;
    const auto concerns = [&](const QueuedCommand& command) {
      words.assign(command.argv.begin(), command.argv.end());
      return Concerns(session, *command.row, words);
    };
    if (std::ranges::any_of(session.transaction.commands, concerns)) return true;
  }
  const bool writes = row.has(kWrite);
  if (row.keys.empty()) return writes;  // FLUSHALL, SWAPDB: all keys there are
  if (row.group == Group::kScripting && row.can_write()) return true;  // it may write to keys that it has not named
  FindRoutedKeys(row, argv, positions_);
  return std::any_of(positions_.begin(), positions_.end(), [&](const KeyPosition& position) {
    const std::string_view key = argv[static_cast<size_t>(position.index)];
    if (!under_way_.contains(key)) return false;
    if (writes) return true;
    if (services_.cluster == nullptr) return false;
    const store::Database& db = services_.keyspace.db(session.db);
    const store::EntryRef entry = db.Peek(key);
    return !entry || db.IsExpired(entry);
  });
}

void Migrator::Start(Session& session, Request request) {
  auto job = std::make_shared<Job>();
  job->request = std::move(request);
  job->session_id = session.id;
  services_.blocking.Block(session, BlockKind::kExternal, 0, [job](Session& client, WakeReason reason) {
    job->session_id = 0;
    if (reason != WakeReason::kReady) {
      client.reply.Error("UNBLOCKED the keys are still being moved, and the result will not be reported");
    } else if (!job->error.empty()) {
      client.reply.Error(job->error);
    } else if (job->sent.empty()) {
      client.reply.SimpleString("NOKEY");
    } else {
      client.reply.Ok();
    }
  });
  // None is under way already, or this very command would have been held back; but one may be named twice.
  std::erase_if(job->request.keys, [this](const std::string& key) { return !under_way_.insert(key).second; });
  jobs_.push_back(job);
  OpenLink(job);
}

void Migrator::OpenLink(const std::shared_ptr<Job>& job) {
  const std::string target = fmt::format("{}:{}", job->request.host, job->request.port);
  if (auto it = idle_.find(target); it != idle_.end()) {
    job->link = it->second;
    job->link_was_idle = true;
    idle_.erase(it);
    services_.stats.migrate_cached_sockets = idle_.size();
    job->link->job = job;
    return SendPrelude(*job);
  }
  job->link_was_idle = false;
  auto link = std::make_shared<Link>();
  link->target = target;
  link->job = job;
  job->link = link;
  ArmTimer(*job);
  // The callbacks hold the link only weakly: the link owns the socket that owns them.
  const std::weak_ptr<Link> weak = link;
  TcpLink::Events events;
  events.connected = [this, weak] {
    const auto self = weak.lock();
    const auto job = self ? self->job.lock() : nullptr;
    if (!job) return;
    self->connected = true;
    SendPrelude(*job);
  };
  events.received = [this, weak](std::string_view bytes) {
    if (const auto self = weak.lock()) OnReceived(*self, bytes);
  };
  events.closed = [this, weak](const std::string&) {
    if (const auto self = weak.lock()) OnClosed(*self, false);
  };
  link->tcp = TcpLink::Connect(
      loop_,
      {.host = job->request.host,
       .port = job->request.port,
       .source_address = services_.config.bind_source_addr,
       .timeout_ms = static_cast<int>(std::min<int64_t>(job->request.timeout_ms, 1'000'000'000)) + 1000,
       .tls = services_.config.tls_cluster ? &services_.tls : nullptr},
      std::move(events));
}

// Rights and database come first and are waited for: keys must not land in the wrong database.
void Migrator::SendPrelude(Job& job) {
  std::string out;
  const Request& request = job.request;
  if (request.authenticate) {
    if (request.user.empty()) {
      protocol::AppendCommand({"AUTH", request.password}, &out);
    } else {
      protocol::AppendCommand({"AUTH", request.user, request.password}, &out);
    }
    job.awaited.push_back(Job::Awaited::kAuth);
  }
  if (job.link->db != request.target_db) {
    protocol::AppendCommand({"SELECT", fmt::to_string(request.target_db)}, &out);
    job.awaited.push_back(Job::Awaited::kSelect);
  }
  if (out.empty()) return SendKeys(job);
  job.link->tcp->Send(out);
  ArmTimer(job);
}

void Migrator::SendKeys(Job& job) {
  const Request& request = job.request;
  store::Database& db = services_.keyspace.db(request.db);
  const int64_t now_ms = loop_.now().unix_ms;
  services_.keyspace.SetNow(now_ms);
  const std::string_view restore = services_.cluster != nullptr ? "RESTORE-ASKING" : "RESTORE";
  std::string out, payload;
  std::vector<std::string_view> keys(request.keys.begin(), request.keys.end());
  if (!job.refused.empty()) {
    keys = std::exchange(job.refused, {});
    job.words = persistence::FieldExpiryWords::kValkey;
  }
  for (const std::string_view key : keys) {
    const store::EntryRef entry = db.Lookup(key, {store::Touch::kNo, store::Viewer::kClient});
    if (!entry) continue;  // expired meanwhile
    payload.clear();
    persistence::DumpWriter dump(&payload, services_.config.rdbcompression, job.words);
    TellEntry(entry, {.key = key}, dump);
    dump.Finish();
    // 0 would mean for ever.
    const int64_t ttl_ms = entry.has_expiry() ? std::max<int64_t>(entry.expiry_ms() - now_ms, 1) : 0;
    const std::string ttl = fmt::to_string(ttl_ms);
    if (request.replace) {
      protocol::AppendCommand({restore, key, ttl, payload, "REPLACE"}, &out);
    } else {
      protocol::AppendCommand({restore, key, ttl, payload}, &out);
    }
    job.sent.push_back(key);
    job.awaited.push_back(Job::Awaited::kRestore);
  }
  if (job.awaited.empty()) return End(job.link->job.lock(), {});
  job.link->tcp->Send(out);
  ArmTimer(job);
}

void Migrator::OnReceived(Link& link, std::string_view bytes) {
  const std::shared_ptr<Job> job = link.job.lock();
  if (!job) return OnClosed(link, false);  // an idle connection has nothing to tell
  link.buffer.append(bytes);
  job->heard = true;
  protocol::Reply reply;
  size_t used = 0;
  while (!job->awaited.empty()) {
    size_t consumed = 0;
    const auto status = link.parser.Parse(std::string_view(link.buffer).substr(used), consumed, reply);
    used += consumed;
    if (status == protocol::ReplyParser::Status::kNeedMore) break;
    if (status == protocol::ReplyParser::Status::kError) return OnClosed(link, false);
    OnReply(*job, reply.IsError(), reply.text);
  }
  link.buffer.erase(0, used);
  if (!job->awaited.empty()) return ArmTimer(*job);
  const bool prelude_passed = job->sent.empty() && job->error.empty();
  if (prelude_passed || !job->refused.empty()) return SendKeys(*job);
  End(job, {});
}

void Migrator::OnReply(Job& job, bool is_error, std::string_view text) {
  const Job::Awaited what = job.awaited.front();
  job.awaited.pop_front();
  if (is_error && what == Job::Awaited::kRestore && job.words == persistence::FieldExpiryWords::kRedis &&
      text.starts_with("ERR DUMP payload version")) {
    job.refused.push_back(job.sent[job.answered++]);
    return;
  }
  if (is_error && job.error.empty()) job.error = fmt::format("ERR Target instance replied with error: {}", text);
  if (what == Job::Awaited::kSelect) job.link->db = is_error ? -1 : job.request.target_db;
  if (what != Job::Awaited::kRestore) return;
  const std::string_view key = job.sent[job.answered++];
  if (!is_error) job.arrived.push_back(key);
}

void Migrator::ArmTimer(Job& job) {
  // A timer that has fired cannot be stopped any more; its number tells that it was replaced.
  const std::weak_ptr<Link> weak = job.link;
  job.unsent = job.link->tcp != nullptr ? job.link->tcp->pending() : 0;
  job.timer = loop_.After(job.request.timeout_ms, [this, weak, number = ++job.timer_number] {
    const auto link = weak.lock();
    const auto job = link ? link->job.lock() : nullptr;
    if (!job || job->timer_number != number) return;
    if (link->tcp->pending() < job->unsent) return ArmTimer(*job);  // a large value is on its way
    OnClosed(*link, true);
  });
}

void Migrator::OnClosed(Link& link, bool timed_out) {
  link.tcp->Close();
  const std::shared_ptr<Job> job = link.job.lock();
  if (!job) {
    const auto [first, last] = idle_.equal_range(link.target);
    const auto it = std::find_if(first, last, [&](const auto& entry) { return entry.second.get() == &link; });
    if (it != last) idle_.erase(it);
    services_.stats.migrate_cached_sockets = idle_.size();
    return;
  }
  // A kept connection may have died in its sleep: once more with a fresh one, if nothing was heard on this one.
  if (job->link_was_idle && !job->heard && !timed_out && !job->retried) {
    job->retried = true;
    job->awaited.clear();
    job->sent.clear();
    idle_.erase(link.target);
    const auto keep = std::exchange(job->link, nullptr);
    keep->job.reset();
    return OpenLink(job);
  }
  const std::string_view doing = link.connected ? "reading to target instance"
                                 : timed_out    ? "connecting to the client"
                                                : "writing to target instance";
  End(job, fmt::format("IOERR error or timeout {}", doing));
}

// `error`: the connection failed, and with it what was not confirmed yet. Empty: all replies are in.
void Migrator::End(const std::shared_ptr<Job>& job, std::string_view error) {
  ReleaseLink(*job, error.empty());
  if (job->error.empty()) job->error = error;
  Settle(job);
}

void Migrator::Settle(const std::shared_ptr<Job>& job) {
  if (job->request.copy) job->arrived.clear();  // nothing to delete
  // A deletion is a write: a replica that takes over while writes are paused would not wait for it.
  if (!job->arrived.empty() && services_.clients.writes_paused(loop_.now().mono_ms())) {
    job->timer = loop_.After(kPauseCheckMs, [this, weak = std::weak_ptr<Job>(job)] {
      if (const auto waiting = weak.lock()) Settle(waiting);
    });
    return;
  }
  job->timer.reset();
  if (jobs_.remove(job) == 0) return;  // abandoned meanwhile
  DeleteArrived(*job);
  for (const std::string& key : job->request.keys) under_way_.erase(key);
  if (Session* session = job->session_id == 0 ? nullptr : services_.clients.Find(job->session_id); session != nullptr) {
    session->written_offset = services_.replication.offset();
    services_.blocking.Wake(*session, WakeReason::kReady);
  }
  services_.clients.ReleaseHeldBack();
}

void Migrator::DeleteArrived(Job& job) {
  services_.keyspace.SetNow(loop_.now().unix_ms);
  std::vector<std::string_view> command{"DEL"};
  for (std::string_view key : job.arrived)
    if (services_.keyspace.db(job.request.db).Erase(key)) command.push_back(key);
  if (command.size() > 1) services_.unit.Propagate(job.request.db, command);
}

void Migrator::Abandon() {
  for (const auto& job : std::list(jobs_)) {
    job->arrived.clear();
    End(job, "READONLY You can't write against a read only replica.");
  }
}

void Migrator::ReleaseLink(Job& job, bool reusable) {
  const std::shared_ptr<Link> link = std::exchange(job.link, nullptr);
  if (link == nullptr) return;
  link->job.reset();
  if (!reusable || idle_.size() >= kIdleLinksMax) {
    link->tcp->Close();
    return;
  }
  link->last_used_ms = loop_.now().mono_ms();
  Empty(link->buffer);
  idle_.emplace(link->target, link);
  services_.stats.migrate_cached_sockets = idle_.size();
}

void Migrator::DropIdleLinks() {
  const int64_t now_ms = loop_.now().mono_ms();
  std::erase_if(idle_, [&](const auto& entry) {
    if (now_ms - entry.second->last_used_ms < kIdleLinkMs) return false;
    entry.second->tcp->Close();
    return true;
  });
  services_.stats.migrate_cached_sockets = idle_.size();
}

}  // namespace tessera
