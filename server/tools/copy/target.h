// Writes batches to a Tessera deployment, each exactly once.
//
// A primary applies a batch only to the slots that are at the position before it. So after any failure, it is safe to
// read the positions and to send the recent batches again. That covers lost replies, failovers and slot migrations.
#pragma once

#include <deque>
#include <functional>

#include "server/tools/copy/stamp.h"
#include "server/tools/deployment/endpoint.h"
#include "server/tools/feed/batch.h"
#include "server/tools/progress.h"

namespace tessera::tools {

// By the slots of the source.
Positions PositionsOfSource(const Positions& stamps, size_t source);

// The replies of all primaries to COPY-STATE.
struct TargetSurvey {
  // The code is kTryAgain if a primary is missing.
  Error Read(const Primaries& primaries);
  bool HasMode(std::string_view prefix) const;
  Stamp LastStamp() const;

  std::vector<SlotSet> owned;  // for each primary
  std::vector<std::string> modes;
  Positions stamps;                // from the owners
  std::vector<Positions> records;  // also of the slots that a primary has given away
  int databases = 0;
  int64_t evicted_keys = 0;
  size_t batch_bytes_max = SIZE_MAX;  // of the changes in one request
};

// After an error, the functions do nothing. Its code is kTryAgain if the feed must start again from the target's
// positions, and kExists after a cut-over.
class CopyTarget {
 public:
  CopyTarget(Endpoint& endpoint, Progress& progress, bool waits_forever)
      : endpoint_(endpoint), progress_(progress), waits_forever_(waits_forever) {}

  // Changes nothing on the target, and forgets an earlier error.
  Error Open();
  const Primaries& primaries() const { return primaries_; }
  const TargetSurvey& survey() const { return survey_; }
  bool is_cluster() const { return is_cluster_; }
  const cluster::HashPrefixes& prefixes() const { return prefixes_; }
  // Fails if the target has keys, functions or indexes.
  Error CheckEmpty() const;

  struct Claim {
    Stamp stamp;  // without a run or a position
    bool resumes = false, read_only = false;
    bool skips_failures = false;  // and only counts them
  };
  // Stops any other copy. Returns the stamps from which this one goes on.
  Positions Begin(const Claim& claim);

  // Sets the position of the source with this index. Splits changes that are too large for one request.
  // With `rehashes`, the source has other hash prefixes, and `slots` are the source's (rehashing.h).
  static constexpr size_t kNoSource = SIZE_MAX;
  void Send(size_t source, const SlotSet& slots, const std::string& position, std::string_view changes, bool of_valkey,
            bool rehashes = false);
  Error CheckSize(size_t change_bytes) const;
  void Define(std::string_view changes, bool of_valkey);
  // Waits until the target has applied all batches.
  void Drain();
  // Also checks that it has not lost any of them since.
  void Verify();
  // The least free memory of any primary after all batches. INT64_MAX without a limit.
  int64_t FreeBytes();
  // Normally the functions wait while the target is full. That is futile if the caller has yet to delete keys. After
  // such a failure, FreeBytes always returns 0.
  void set_fails_when_full(bool fails) { fails_when_full_ = fails; }
  // Both see the effect of all batches, and keys that have expired.
  Reply Read(int db, std::initializer_list<std::string_view> command);
  void ScanKeys(SlotSet slots, int db, const std::function<void(const std::vector<Reply>& keys)>& on_keys);

  // Lets the target expire keys and accept writes again. After a cut-over, it remembers the name of the source.
  Error End(std::string_view cut_over_from = {});

  void Fail(Error error);
  const Error& error() const { return error_; }
  uint64_t failures() const { return failures_; }

 private:
  struct Step {
    size_t bytes() const { return changes.size() + (from.groups().size() + to.groups().size()) * sizeof(SlotSet); }
    Positions from, to;
    std::string changes = {};
    bool of_valkey = false, defines = false, loads = false;
  };
  struct Request {
    size_t node;
    const Step* step;
    SlotSet slots;
  };

  std::string NextStamp(const std::string& position);
  Positions Restamped(const Positions& stamps);
  Positions Advanced(const Positions& stamps, size_t source,
                     const std::function<std::string(const std::string&)>& advance);
  void Submit(Step step);
  void Transmit(const Step& step, const SlotSet& slots);
  void ReadReply();
  void ReadReplies();
  void OnRefusal(const Connection& node, const Reply& reply);
  void OnFailedCommand(const Step& step, const std::string& text);
  bool Connect();
  void NoteEvictions(int64_t evicted_keys);
  void Retry(const std::function<bool()>& attempt);
  bool CheckClaim();
  bool CatchUp();
  SlotSet ScanNode(const std::string& run_id, SlotSet slots, int db,
                   const std::function<void(const std::vector<Reply>& keys)>& on_keys);

  Endpoint& endpoint_;
  Progress& progress_;
  const bool waits_forever_;
  Primaries primaries_;
  TargetSurvey survey_;
  cluster::HashPrefixes prefixes_;
  std::vector<size_t> owners_ = std::vector<size_t>(cluster::kSlotCount);
  bool is_cluster_ = false, fails_when_full_ = false, was_full_ = false;

  Claim claim_;
  Positions sent_, confirmed_;
  std::deque<Step> recent_;
  size_t recent_bytes_ = 0;
  std::deque<Request> requests_;  // without a reply so far
  std::string obstacle_;          // why a batch was not applied
  uint64_t failures_ = 0;
  int64_t evicted_keys_ = 0;
  Error error_;
};

}  // namespace tessera::tools
