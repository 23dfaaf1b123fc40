// An execution unit is what belongs together: one command, or one that runs others (EXEC, a script) with all of them.
// The changes of a unit enter the propagation stream together, when its outermost command ends: one frame, or MULTI ...
// EXEC around several. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tessera {

class ReplicationStream;
class Session;
class TentativeRun;

// The receivers of a propagated command.
enum class Audience : uint8_t {
  kAll,       // replicas and the append-only file
  kReplicas,  // it changes no data (PUBLISH), or the file is not to have it
  kFile,      // the replicas are not to have it
};

class ExecutionUnit {
 public:
  explicit ExecutionUnit(ReplicationStream& stream) : stream_(stream) {}
  ExecutionUnit(const ExecutionUnit&) = delete;

  void Begin() { ++depth_; }
  // The process exits inside the unit, so none of it is propagated or acknowledged.
  void Abandon() { abandoned_ = true; }
  bool abandoned() const { return abandoned_; }
  bool under_way() const { return depth_ > 0; }
  void End() {
    if (--depth_ == 0 && pending_count_ != 0) Emit();
  }

  bool has_audience() const;  // replicas, the AOF or a migration
  // Adds a command to what the unit propagates; outside of a unit it enters the stream at once.
  void Propagate(int db, std::span<const std::string_view> command, Audience audience = Audience::kAll);

  // For a request that is undone (tentative_run.h).
  size_t pending_count() const { return pending_count_; }
  void DropPendingFrom(size_t count) { pending_count_ = count; }
  TentativeRun* tentative_run() const { return tentative_run_; }  // null: the changes are final
  void set_tentative_run(TentativeRun* run) { tentative_run_ = run; }

  // Restricts the receivers of propagated commands until the script that requests this has ended.
  void PropagateOnlyTo(bool file, bool replicas) {
    to_file_ = file;
    to_replicas_ = replicas;
  }
  class Listeners {
   public:
    explicit Listeners(ExecutionUnit& unit) : unit_(unit) {}
    ~Listeners() { unit_.PropagateOnlyTo(true, true); }
    Listeners(const Listeners&) = delete;

   private:
    ExecutionUnit& unit_;
  };

  // Attributes changes to a client while this object lives. A nested command sets its own.
  class Doing {
   public:
    Doing(ExecutionUnit& unit, const Session* client, bool writes)
        : unit_(unit),
          client_(std::exchange(unit.client_, client)),
          writes_(std::exchange(unit.client_writes_, client != nullptr && writes)) {}
    ~Doing() {
      unit_.client_ = client_;
      unit_.client_writes_ = writes_;
    }
    Doing(const Doing&) = delete;

   private:
    ExecutionUnit& unit_;
    const Session* const client_;
    const bool writes_;
  };
  // The client whose doing it is; null: that of our primary, a file or the server itself.
  const Session* client() const { return client_; }
  bool client_writes() const { return client_writes_; }  // by the command that runs

  // The running command repeats the effect of another one, whose keyspace events are sent instead (trial.h).
  bool repeats_effect() const { return repeats_effect_; }
  void set_repeats_effect(bool repeats) { repeats_effect_ = repeats; }

  // Commands run by another command: none of them may wait for anything, for the others would wait with it.
  class Nesting {
   public:
    explicit Nesting(ExecutionUnit& unit) : unit_(unit) { ++unit_.nesting_; }
    ~Nesting() { --unit_.nesting_; }
    Nesting(const Nesting&) = delete;

   private:
    ExecutionUnit& unit_;
  };
  bool nested() const { return nesting_ > 0; }
  // The command that runs is all there is so far: it may enter the stream without being kept.
  bool alone() const { return nesting_ == 0 && pending_count_ == 0; }

 private:
  // Reused from unit to unit, so that rewriting a command for the stream costs no allocation.
  struct Pending {
    int db = 0;
    Audience audience = Audience::kAll;
    size_t argc = 0;
    std::vector<std::string> argv;  // at least argc
  };
  void Emit();

  ReplicationStream& stream_;
  int depth_ = 0;
  int nesting_ = 0;
  const Session* client_ = nullptr;
  TentativeRun* tentative_run_ = nullptr;
  bool client_writes_ = false;
  bool abandoned_ = false;
  bool repeats_effect_ = false;
  bool to_file_ = true, to_replicas_ = true;
  std::vector<Pending> pending_;
  size_t pending_count_ = 0, pending_bytes_ = 0;
  std::vector<std::string_view> argv_scratch_;
};

}  // namespace tessera
