// Runs the commands of a plan on copies of their keys, in a keyspace of its own. The effects are what the commands
// would send to a replica, rewritten so that each has keys of one slot.
//
// A script or a transaction often uses only a few elements of a large value, so such a value stays at its owner. The
// owner previews each command on it (server/cluster/transactions/preview.h), or sends the elements that a move needs.
// A value travels after all when its previews have cost as much as a copy. A value of this node is cloned at its first
// use.
//
// The order of a collection and its cursors depend on its history and on the owner's secret hash seed, which a copy
// lacks. So the owner also previews the commands that show them, such as SSCAN and HKEYS.
//
// The commands run on a fiber, which pauses when they need a reply: a preview, or a key that they have not declared.
//
//   copies.cc          runs the commands, and collects their effects
//   remote_values.cc   gets values and replies from the owners
//   loops.cc           requests in batches what a loop will need
//   all_keys.cc        KEYS, SCAN, FLUSHDB and the like
//
// Owned by CopiesPool; loop thread.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "cluster/base/slot.h"
#include "protocol/error.h"
#include "server/cluster/transactions/trial_keyspace.h"
#include "server/proxy/cross_slot/loop_keys.h"
#include "server/proxy/cross_slot/plan.h"
#include "server/proxy/cross_slot/shards.h"
#include "server/threads/fiber.h"

namespace tessera::proxy::cross_slot {

// The plan has changed, so that another attempt can succeed.
inline constexpr std::string_view kPlanHasChanged = "TRYAGAIN The command needs more than it has asked for";

// A blocking command has found nothing.
struct Wait {
  std::vector<std::pair<std::string, std::string>> keys;  // each with its last ID, if it is a stream
  store::Type type;
  uint64_t size_min;
  int64_t deadline_us;            // 0: never
  std::vector<std::string> argv;  // of the next try; empty if they stay the same
};

class Copies final : private transactions::TrialKeyspace, private Trial::Script {
 public:
  explicit Copies(Services& services) : TrialKeyspace(services) {}

  struct Result {
    Error error = {};  // the replies and effects are void
    std::optional<Wait> wait = {};
    bool conditions_hold = true;                        // of EXEC; otherwise nothing else has run
    std::optional<bool> first_write_needs_memory = {};  // of a script
    bool has_flushed_indexes = false;
  };

  bool has_stack() const { return fiber_.has_stack(); }
  // The run sets the replies and effects of the plan's commands. Keys expire by the times of their shards, and TIME
  // returns `time_us`. `client` may be destroyed at any moment afterwards.
  void Begin(Plan& plan, Shards& shards, const Session& client, std::string id, int64_t time_us);
  // Returns nothing if the questions need their replies first. With a `failure` instead of these, the run ends.
  std::optional<Result> Continue(Error failure = {});
  std::span<Question> questions() { return questions_; }

 private:
  void RunCommands();
  Error RefusalInScript(const CommandRow& row) const;
  // Records the time for which the running command has held the loop since its last part.
  void EndPart();
  // A clock that stops while the running command waits for a shard.
  int64_t HeldUs() const { return command_->held_us + MonotonicUs() - part_began_us_; }
  void RunOnKeys(CommandContext& ctx);
  using IdleTimes = std::map<Key, uint64_t>;
  // Returns the idle times that the copies had before.
  IdleTimes MakeIdle(const CommandContext& ctx);
  void FindUnreachedKeys(const IdleTimes& before);
  void NoteUsedKeys(const CommandContext& ctx);
  void Fail(std::string_view error);
  // Ends the attempt unless it has locked them. The next one will.
  void RequireDatabases(transactions::Databases databases);
  bool RequireAllSlots(const CommandContext& ctx);
  RequestKeys KeysOf(const CommandContext& ctx) const {
    return {ctx.row, ctx.argv, ctx.session.db, keyspace_.database_count()};
  }
  static void ReplyWithBytes(CommandContext& ctx, std::string_view reply);
  void NoteChange(const Key& key);
  // The reply in RESP 2, of a command that changes nothing.
  std::string ReadCopies(const CommandContext& ctx, Argv argv);

  // ---- remote_values.cc
  // Pauses until they have their replies. Returns none if the run must stop.
  std::vector<Question> Await(std::vector<Question> questions);
  Question QuestionAbout(const Key& key);
  void LoadCopy(std::string_view items);
  void Receive(const Key& key, Copy& copy, std::string_view reply, Copy::State state);
  enum class Use : uint8_t { kAny, kWholeValue, kDeletion };
  // Afterwards the keys have copies, or are known to stay at their owners.
  void Fetch(const std::set<Key>& keys, Use use);
  using KeyAndCopy = std::pair<const Key, Copy>;
  struct Fetches {
    std::vector<Question> questions;
    std::vector<KeyAndCopy*> copies;  // one for each question
  };
  // Returns false if the copy can serve without another fetch.
  bool PrepareFetch(const Key& key, Copy& copy, Use use, bool is_only_key);
  void AddFetch(Fetches& fetches, KeyAndCopy& entry);
  // Returns false if the key is known.
  bool AddGuess(Fetches& fetches, Key key, uint64_t small_bytes);
  bool HasCapacityFor(size_t bytes) const;
  void OnFirstUse(const Key& key, Copy& copy);
  std::vector<std::string> GuessNextKeys(const Key& latest) const;
  void FetchKeysOfPatterns(const CommandContext& ctx);
  bool Stays(const Key& key) const;
  bool IsOfThisNode(const Key& key) { return shards_->Of(services_.keyspace.SlotOf(key.name)).node->is_local; }
  bool NeedsOwnersOrder(const CommandRow& row) const;
  // Whether the owner must run a command that has only this key.
  bool NeedsPreview(CommandContext& ctx, const Key& key);
  bool HasOwnersOrder(CommandContext& ctx, const Key& key, Copy& copy);
  void DeleteFromOverlay(const Key& key);
  // Returns the owner's result. Empty if the run must stop.
  std::string Preview(const Key& key, std::string_view items);
  void FetchWholeValue(const Key& key);
  // Counts a preview of a value that stays. Returns true if a copy is cheaper by now.
  bool ShouldTravel(const Key& key);
  std::string PreviewCommand(const CommandContext& ctx, const Key& key);
  void RunAtOwner(CommandContext& ctx, const Key& key);
  void LoadExcerpt(const CommandContext& ctx, const Key& key);

  // ---- loops.cc
  using EarlyPreviews = std::unordered_map<const Copy*, std::string>;  // of one command; empty once it is taken
  struct ScanSteps {
    std::string replies = {};
    size_t taken_bytes = 0;
    std::string cursor = {};  // of the next reply
    uint64_t steps = 1;       // of the next request
    uint64_t changes = 0;
  };
  struct Pops {
    uint64_t count = 0, listed = 4;  // fewer are no loop
  };
  struct Loops {
    LoopKeys keys;
    std::vector<KeyAndCopy*> existing;              // at their owners
    std::map<std::string, EarlyPreviews> previews;  // by the command without its key
    size_t preview_bytes = 0;
    size_t single_previews = 0, next_to_travel = 0;  // the second is an index of `existing`
    std::map<std::string, ScanSteps> scans;          // by the command without its cursor
    std::map<Key, Pops> pops;
  };
  void RunAndKeepNames(CommandContext& ctx);
  // A loop may also pop its names one by one.
  void ListNextPops(const CommandContext& ctx);
  void AddKeysOfLoop(Fetches& fetches, Use use);
  // A loop whose arguments differ for each key cannot use early previews. Its small values then travel in batches.
  void AddSmallValuesOfLoop(Fetches& fetches);
  // Null if the result could differ from that of an early preview.
  EarlyPreviews* EarlyPreviewsOf(const CommandContext& ctx, const Key& key);
  bool HasEarlyPreview(const CommandContext& ctx, const Key& key);
  // Empty if there is none.
  std::string TakeEarlyPreview(const CommandContext& ctx, const Key& key);
  void PreviewBatch(const CommandContext& ctx, const Key& key, size_t bytes_left, EarlyPreviews& previews);
  // Returns the reply to a command with a cursor. `request` returns the owner's result of a kScan. Its steps are valid
  // while `changes` stays the same.
  std::string TakeScanStep(const CommandContext& ctx, uint64_t changes,
                           const std::function<std::string(std::string_view item)>& request);

  // ---- all_keys.cc
  void RunQuery(CommandContext& ctx);
  // The reply to one question. Empty if the run must stop.
  std::string Ask(Question question);
  void RunOnAllKeys(CommandContext& ctx);
  void Flush(CommandContext& ctx);
  void Scan(CommandContext& ctx);
  void ReplyWithRandomKey(CommandContext& ctx);
  std::vector<std::string> ListKeys(const CommandContext& ctx, std::string_view pattern);
  int64_t CountKeys(const CommandContext& ctx);
  std::string RunOnShards(int slot, int db, Argv argv);
  bool Exists(const Key& key);
  // These take an array of names: from an owner, and from the copies.
  void AddRemainingKeys(int db, std::string_view array, std::vector<std::string>& names);
  void AddCreatedKeys(int db, std::string_view array, std::vector<std::string>& names) const;

  // ---- shards whose clocks differ
  int64_t TimeOf(const Key& key) { return shards_->Of(services_.keyspace.SlotOf(key.name)).now_ms; }
  // Returns true if it has converted an expiry time between two clocks, so that the command cannot be repeated as it
  // is.
  bool ExecuteByOwnersClocks(CommandContext& ctx);

  // ---- effects
  struct Effect {
    Command* command;
    size_t index;
    std::string& items() const { return command->effects[index].second; }
  };
  void AddEffects(CommandContext& ctx, bool as_values);
  bool AddMove(const CommandContext& ctx, const Words& command);
  void AddValues(CommandContext& ctx);
  void NoteReplaceable(const CommandContext& ctx, size_t first);
  std::string& EffectsFor(std::string_view key);
  void CountEffects(size_t first);

  void OnBlock(const KeyWait& wait) override;
  void OnOtherKey(int db, std::string_view key) override;
  Trial::Script* script() override { return this; }

  int64_t time_us() const override { return time_us_; }
  void OnWrite(bool needs_memory) override {
    if (!result_.first_write_needs_memory) result_.first_write_needs_memory = needs_memory;
  }
  void Call(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) override;
  bool IsFull() const override { return plan_->is_full && !result_.first_write_needs_memory; }
  bool MustStop() const override { return static_cast<bool>(result_.error); }
  void OnKilled() override { result_.error = "ERR Script killed by user with SCRIPT KILL..."; }

  Fiber fiber_;

  // ---- of the current run
  std::optional<transactions::DetachedSession> detached_;
  std::string id_;  // of the transaction
  Plan* plan_ = nullptr;
  Shards* shards_ = nullptr;
  bool clocks_differ_ = false, client_tracks_ = false;
  bool sends_values_ = false;  // some effects are whole values, which their owners build anew
  bool has_changed_keys_ = false;
  Loops loops_;
  Command* command_ = nullptr;
  Result result_;
  int64_t time_us_ = 0, part_began_us_ = 0;
  size_t effect_bytes_ = 0, loaded_bytes_ = 0;
  std::vector<Question> questions_;
  std::map<int, std::vector<Effect>> changes_;  // by slot: the effects that the owner's overlay lacks
  Command deletions_ = {};                      // its effects are only for the overlays, which know nothing of a flush
  // The effects on a key since its last whole value, if no other command depends on them. The next whole value replaces
  // them, so a temporary key travels only once.
  std::map<Key, std::vector<Effect>> replaceable_;
  std::unordered_map<int, const Key*> first_keys_;  // by slot
  std::vector<std::string> undeclared_keys_;        // the first ones of the running script
  std::set<Key> unreached_keys_;                    // of the running command
  std::set<int> flushed_;                           // databases whose keys are all among the copies
  std::optional<std::set<Key>> keys_of_patterns_;   // while FetchKeysOfPatterns collects them
};

}  // namespace tessera::proxy::cross_slot
