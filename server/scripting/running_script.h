// The script or function that runs now: whose it is, what it may do, and how each of its commands is judged. What it
// changes is its client's doing, and enters the propagation stream as one unit, by its effects. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/clock.h"
#include "server/clients/session.h"
#include "server/execution/services.h"
#include "server/execution/trial.h"
#include "server/rows/command.h"
#include "server/rows/command_table.h"
#include "server/scripting/flags.h"
#include "server/scripting/function.h"
#include "server/scripting/script_host.h"

namespace tessera {

struct CommandContext;

// The part of RunningScript that belongs to one script, and is set aside while that is suspended.
struct ScriptState {
  Session* caller_ = nullptr;
  Trial::Script* trial_ = nullptr;
  scripting::Interpreter* interpreter_ = nullptr;
  scripting::Purpose purpose_ = scripting::Purpose::kScripts;
  std::string_view name_;
  std::span<const std::string_view> command_;
  int64_t began_us_ = 0, resumed_us_ = 0, looked_us_ = 0;
  bool busy_ = false, given_up_ = false, killed_ = false;
  uint32_t flags_ = 0;
  bool read_only_ = false;
  bool wrote_ = false;
  bool may_redirect_ = false;
  int slot_ = -1;  // of its keys, in a cluster
  int64_t wall_ms_ = 0, time_us_ = 0;
  std::optional<scripting::Rand48> own_random_;  // in place of the node's
};

class RunningScript final : public scripting::ScriptHost, private ScriptState {
 public:
  explicit RunningScript(Services& services);

  struct Order {
    scripting::Purpose purpose;
    scripting::Function function;
    std::string_view name;  // digest, or name of the function
    uint32_t flags;         // ScriptFlag
    bool read_only;         // EVAL_RO, EVALSHA_RO, FCALL_RO
    size_t first_key;       // of ctx.argv; the number of keys, which was checked, stands before it
    const scripting::Debugging* debugging = nullptr;
  };
  // The flags of commands (CommandFlag) that a script with these flags is judged by before it runs.
  static uint64_t CommandFlagsOf(uint32_t flags);
  // For a script that is missing or invalid. That error is sent in any state of the server.
  static constexpr uint64_t kFlagsOfNone = kStale | kMayReplicate;
  // Whether the argument behind the script is a number of keys that follow; replies if not.
  static bool CheckKeyCount(CommandContext& ctx, std::string_view error_if_no_number);
  // Its commands follow it, so it is shown first.
  void ShowToMonitors(const CommandContext& ctx);
  // Runs it and replies.
  void Run(CommandContext& ctx, const Order& order);
  // Only within Trial::Script::Call. No script is active during `wait`, so others can run.
  void WhileSuspended(const std::function<void()>& wait);

  // ---- a script that runs on

  // Called about every millisecond while a script runs, for work that cannot wait. `busy`: the script has exceeded
  // busy-reply-threshold, and clients must get BUSY.
  void Meanwhile(std::function<void(bool busy)> serve) { serve_meanwhile_ = std::move(serve); }
  bool active() const { return caller_ != nullptr; }
  bool busy() const { return busy_; }
  std::string_view BusyText() const;  // the reply that clients get then
  // It has written, so that nobody can end it, and has had its time (cluster-stuck-script-timeout): a replica is to
  // take over.
  bool given_up() const { return given_up_; }

  using Purpose = scripting::Purpose;
  // SCRIPT KILL, FUNCTION KILL. Empty = it ends at its next instruction, otherwise why not.
  std::string_view Kill(Purpose purpose);

  struct Figures {
    Purpose purpose;
    std::string_view name;
    std::span<const std::string_view> command;
    int64_t duration_ms;
  };
  Figures figures() const;  // while it is active

  // A library is being loaded: it must not take long.
  class Loading {
   public:
    static constexpr int64_t kNewCodeUs = 500'000;
    // Stored code has passed that limit once. A machine that is busy now must not make it unusable.
    static constexpr int64_t kStoredCodeUs = 10'000'000;

    explicit Loading(RunningScript& running, int64_t limit_us = kNewCodeUs) : running_(running) {
      running_.loading_until_us_ = MonotonicUs() + limit_us;
    }
    ~Loading() { running_.loading_until_us_ = 0; }
    Loading(const Loading&) = delete;

   private:
    RunningScript& running_;
  };

  // Returns true, once, if a forwarded script has had no effect, and its reply asks the entry node to repeat it.
  // Without declared keys, it belongs to the owner of the first key that it uses.
  bool TakeWasRedirected() { return !std::exchange(redirection_, {}).empty(); }

  // The frozen time that TIME returns while a script runs. Otherwise 0.
  int64_t time_us();

  void Call(std::span<const std::string_view> argv, protocol::ReplyWriter& reply) override;
  std::optional<bool> MayRun(std::span<const std::string_view> argv) override;
  void Log(int level, std::string_view text) override;
  std::string_view RedisVersion() const override;
  void SetAudience(bool file, bool replicas) override;
  std::string_view Interrupt() override;
  size_t MemoryLimit(size_t own_bytes) override;
  size_t& heap_bytes() override;
  scripting::Rand48& random() override { return own_random_ ? *own_random_ : random_; }

 private:
  void Execute(CommandContext& ctx, const Order& order);
  void ExecuteOnTrial(CommandContext& ctx, Order order);
  void ExecuteTentatively(CommandContext& ctx, const Order& order);
  void StandForCaller();
  void BeginDraws(Draws& draws);
  void EndDraws(Draws& draws);
  // Whether a tentative script must be undone, because this node cannot run the command now.
  bool IsOutOfReach(const CommandRow& row, std::span<const std::string_view> argv);
  // Stops the script, so that it runs again later or elsewhere. Returns the `refusal`, which becomes its reply.
  std::string Redirect(std::string_view refusal);
  bool KillSuspended(Purpose purpose);
  CommandTable::Result Find(std::span<const std::string_view> argv);
  // Why the script may not run this command; empty = it may.
  std::string Refusal(const CommandRow& row, std::span<const std::string_view> argv);
  void RedirectIfElsewhere(const CommandRow& row, std::span<const std::string_view> argv);
  void JudgeDuration();
  std::string RoutingRefusal(const CommandRow& row, std::span<const std::string_view> argv);

  Services& services_;
  std::function<void(bool busy)> serve_meanwhile_;
  Session session_;  // stands for the client: a script selects databases for itself
  scripting::Rand48 random_;
  std::vector<ScriptState*> suspended_;
  std::string redirection_;
  // Most scripts call the same command again and again.
  std::string latest_name_;
  CommandTable::Result latest_ = {};
  int64_t loading_until_us_ = 0;
};

}  // namespace tessera
