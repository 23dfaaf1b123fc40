#include "server/tools/copy/target.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "protocol/ascii.h"
#include "protocol/error_kind.h"
#include "server/replication/copy/target_state.h"
#include "server/status/units.h"
#include "server/tools/copy/rehashing.h"
#include "server/tools/deployment/inventory.h"
#include "server/tools/deployment/writing.h"
#include "server/tools/feed/metrics.h"

namespace tessera::tools {
namespace {

// A failover of the target that loses more than this needs the source's backlog.
constexpr size_t kRecentBytes = 16 << 20;
constexpr size_t kRequestsMax = 64;

// Each shard of a source sends the same definitions, and a resumed copy repeats some.
bool IsRepetition(std::string_view error) {
  const std::string text = protocol::UpperAscii(error);
  return std::ranges::any_of(std::array{"EXIST", "NOT FOUND", "NO SUCH", "UNKNOWN INDEX", "DUPLICATE"},
                             [&](const char* word) { return text.find(word) != text.npos; });
}

}  // namespace

void CopyTarget::Fail(Error error) {
  if (!error_) error_ = std::move(error);
}

bool CopyTarget::Connect() {
  requests_.clear();
  primaries_ = endpoint_.Find();
  const Error error = survey_.Read(primaries_);
  obstacle_ = error.text();
  if (error.code() != ErrorCode::kTryAgain) Fail(error);
  if (error) return false;
  NoteEvictions(survey_.evicted_keys);
  is_cluster_ = primaries_.reached.front().in_cluster();
  prefixes_ = primaries_.hash_prefixes();
  for (size_t node = 0; node < survey_.owned.size(); ++node)
    cluster::ForEachSlot(survey_.owned[node], [&](uint16_t slot) { owners_[slot] = node; });
  return true;
}

// Each attempt gets new connections and a new survey.
void CopyTarget::Retry(const std::function<bool()>& attempt) {
  const Deadline deadline(endpoint_.connector().options.timeout_s);
  for (int pause_ms = 1; !error_ && !(Connect() && attempt()); pause_ms = std::min(2 * pause_ms, 200)) {
    if (!waits_forever_ && deadline.passed()) Fail("the target is not ready: " + obstacle_);
    if (!obstacle_.empty()) progress_.Update("Waiting for the target: " + obstacle_);
    std::this_thread::sleep_for(std::chrono::milliseconds(pause_ms));
  }
}

Error CopyTarget::Open() {
  error_ = {};
  Retry([] { return true; });
  return error_;
}

Error CopyTarget::CheckEmpty() const {
  const std::string data = DescribeData(endpoint_.connector(), primaries_);
  if (data.empty()) return {};
  return fmt::format("{} is not empty: it has {}. To replace its data, add --overwrite", primaries_.Description(),
                     data);
}

std::string CopyTarget::NextStamp(const std::string& position) {
  ++claim_.stamp.serial;
  claim_.stamp.position = position;
  return claim_.stamp.Encode();
}

Positions CopyTarget::Restamped(const Positions& stamps) {
  Positions next;
  for (const auto& [text, slots] : stamps.groups()) {
    const Stamp stamp = Stamp::Decode(text);
    next.Assign(slots, NextStamp(stamp.filter == claim_.stamp.filter ? stamp.position : kBusyPosition));
  }
  return next;
}

Positions CopyTarget::Begin(const Claim& claim) {
  const int64_t last_run = claim_.stamp.run;
  claim_ = claim;
  if (claim_.stamp.counts) claim_.stamp.counts = survey_.LastStamp().counts.value_or(ChangeCounts());
  claim_.stamp.run = std::max(UnixMs(), last_run + 1);
  for (const auto& [text, slots] : survey_.stamps.groups())
    claim_.stamp.run = std::max(claim_.stamp.run, Stamp::Decode(text).run + 1);
  recent_.clear();
  recent_bytes_ = 0;
  confirmed_ = {};
  fails_when_full_ = false;
  // These steps are never repeated. A slot that has lost its position would look as if it were still before them.
  Retry([this] {
    const SlotSet rest = ~confirmed_.slots();
    const Positions from = survey_.stamps.Within(rest);
    const Step step = {from, claim_.resumes ? Restamped(from) : Positions(rest, NextStamp(kBusyPosition))};
    if (CheckClaim()) Transmit(step, rest);
    ReadReplies();
    return obstacle_.empty();
  });
  sent_ = confirmed_;
  return sent_;
}

Positions CopyTarget::Advanced(const Positions& stamps, size_t source,
                               const std::function<std::string(const std::string&)>& advance) {
  Positions joined, next;
  for (const auto& [text, slots] : stamps.groups()) {
    std::vector<std::string> positions = Stamp::Decode(text).SplitPosition();
    if (source < positions.size()) positions[source] = advance(positions[source]);
    joined.Assign(slots, Stamp::JoinPositions(positions));
  }
  for (const auto& [text, slots] : joined.groups()) next.Assign(slots, NextStamp(text));
  return next;
}

void CopyTarget::Send(size_t source, const SlotSet& slots, const std::string& position, std::string_view changes,
                      bool of_valkey, bool rehashes) {
  if (slots.none()) return;
  if (claim_.stamp.counts) claim_.stamp.counts->Add(changes);
  const bool loads = position == kLoadingPosition;
  const auto submit = [&](const std::string& reached, std::string_view part) {
    const auto advance = [&](const std::string& before) {
      if (!rehashes) return reached;
      Positions of_source = Unnested(before);
      of_source.Assign(slots, reached);
      return Nested(of_source);
    };
    const Positions from = sent_.Within(rehashes ? ~SlotSet() : slots);
    Submit({from, Advanced(from, source, advance), std::string(part), of_valkey, /*defines=*/false, loads});
  };
  while (changes.size() > survey_.batch_bytes_max) {
    std::string_view rest = changes;
    Change change;
    size_t bytes = 0;
    while (copy::TakeChange(rest, change) && !CheckSize(bytes + change.encoded.size())) bytes += change.encoded.size();
    const Error too_large = bytes == 0 ? CheckSize(change.encoded.size()) : Error();
    submit(kBusyPosition, changes.substr(0, bytes));
    changes.remove_prefix(bytes);
    if (bytes != 0) continue;
    // The next snapshot sends a large value in parts.
    Drain();
    return Fail(
        {loads ? ErrorCode::kOther : ErrorCode::kTryAgain, too_large ? too_large.text() : "a change is malformed"});
  }
  submit(position, changes);
}

Error CopyTarget::CheckSize(size_t change_bytes) const {
  if (change_bytes <= survey_.batch_bytes_max) return {};
  return fmt::format(
      "a change of {} is too large for the target. Raise its proto-max-bulk-len and client-query-buffer-limit",
      status::BytesText(change_bytes));
}

void CopyTarget::Define(std::string_view changes, bool of_valkey) {
  Submit({sent_, Restamped(sent_), std::string(changes), of_valkey, /*defines=*/true});
  Drain();  // no slot may get a later position before all shards have the definitions
}

void CopyTarget::Submit(Step step) {
  for (; recent_bytes_ > kRecentBytes && !error_; recent_.pop_front()) {
    if (!requests_.empty() && requests_.front().step == &recent_.front()) Drain();
    recent_bytes_ -= recent_.front().bytes();
  }
  if (error_) return;
  sent_.Assign(step.to);
  recent_bytes_ += step.bytes();
  const Step& added = recent_.emplace_back(std::move(step));
  Transmit(added, added.to.slots());
  if (!obstacle_.empty()) Drain();
}

void CopyTarget::Transmit(const Step& step, const SlotSet& slots) {
  std::vector<std::string> parts(survey_.owned.size());
  const bool splits = parts.size() > 1 && !step.defines;
  std::string_view changes = step.changes;
  for (Change change; splits && copy::TakeChange(changes, change);)
    parts[owners_[change.slot % cluster::kSlotCount]] += change.encoded;
  const std::string flags = std::string(step.of_valkey ? "v" : "") + (step.defines || claim_.skips_failures ? "k" : "");
  for (size_t node = 0; node < parts.size(); ++node) {
    const SlotSet own = slots & survey_.owned[node];
    if (own.none()) continue;
    if (requests_.size() >= kRequestsMax) ReadReply();
    primaries_.reached[node].connection->SendCommand(
        {"COPY-APPLY", claim_.read_only ? copy::kReadOnlyMode : copy::kWritable, flags, step.from.Within(own).Encode(),
         step.to.Within(own).Encode(), splits ? parts[node] : step.changes});
    requests_.push_back({node, &step, own});
  }
}

void CopyTarget::ReadReply() {
  const Request request = requests_.front();
  requests_.pop_front();
  Connection& node = *primaries_.reached[request.node].connection;
  const Reply reply = node.Read();
  if (reply.elements.size() != 2) return OnRefusal(node, reply);
  const SlotSet applied = copy::DecodeSlots(reply.elements[0].text).value_or(SlotSet());
  confirmed_.Assign(request.step->to.Within(applied));
  if (applied != request.slots && obstacle_.empty())
    obstacle_ = fmt::format("{} is not ready for {}", node.address().Text(), SlotsText(request.slots & ~applied));
  for (const Reply& error : reply.elements[1].elements) OnFailedCommand(*request.step, error.text);
}

void CopyTarget::ReadReplies() {
  while (!requests_.empty()) ReadReply();
}

void CopyTarget::OnRefusal(const Connection& node, const Reply& reply) {
  obstacle_ = node.Describe(reply);
  if (reply.text.starts_with("ERR") || IsErrorOf(reply.text, ErrorKind::kNoPerm)) Fail(obstacle_);
  if (fails_when_full_ && IsErrorOf(reply.text, ErrorKind::kOutOfMemory)) {
    was_full_ = true;
    Fail({ErrorCode::kTryAgain, obstacle_});
  }
}

void CopyTarget::OnFailedCommand(const Step& step, const std::string& text) {
  constexpr uint64_t kFailuresShown = 100;
  const std::string message = "a change has failed on the target: " + text;
  if (IsErrorOf(text, ErrorKind::kNoSuchDatabase))
    return Fail(
        "the target has too few databases. Raise databases or cluster-databases, or start anew with --overwrite and "
        "--db");
  if (step.loads || IsErrorOf(text, ErrorKind::kNoPerm, ErrorKind::kUnknownCommand)) return Fail(message);
  if (!step.defines && !claim_.skips_failures) return Fail({ErrorCode::kTryAgain, message});
  if (!(step.defines && IsRepetition(text)) && ++failures_ <= kFailuresShown) progress_.Note("Warning: " + message);
}

void CopyTarget::Drain() {
  ReadReplies();
  if (!obstacle_.empty()) Retry([this] { return CheckClaim() && CatchUp(); });
}

void CopyTarget::Verify() {
  Drain();
  if (error_) return;
  TargetSurvey now;
  if (now.Read(primaries_) || !now.stamps.SameAs(sent_).all()) {
    obstacle_ = "it has changed";
    return Drain();
  }
  NoteEvictions(now.evicted_keys);
}

int64_t CopyTarget::FreeBytes() {
  Drain();
  int64_t least = INT64_MAX;
  for (const Primary& node : primaries_.reached) {
    if (error_ || node.view.owned.none()) continue;
    const Reply reply = node.connection->Call({"INFO", "memory"});
    const status::Fields info = reply.IsError() ? node.info : status::Fields::OfInfo(reply.text);
    const int64_t used = info.Number("used_memory") - info.Number("mem_not_counted_for_evict");
    const bool can_spill = info.Text("tiering_status") == "ok" && info.Number("maxmemory") > 0;
    const int64_t free_on_disk =
        can_spill ? info.Number("tiering_capacity_bytes") - info.Number("tiering_value_bytes") : 0;
    for (const char* field : {"maxmemory", "container_memory_limit"})
      if (const int64_t limit = info.Number(field); limit > 0) least = std::min(least, limit - used + free_on_disk);
    // The keys may fill the memory before the values fill the disk. Only Tessera reports this.
    if (const int64_t capacity = info.Number("data_capacity_bytes"); capacity > 0)
      least = std::min(least, capacity - info.Number("data_bytes"));
  }
  return was_full_ ? 0 : least;
}

void CopyTarget::NoteEvictions(int64_t evicted_keys) {
  const bool has_begun = claim_.stamp.run != 0;
  if (evicted_keys > std::exchange(evicted_keys_, evicted_keys) && has_begun) {
    ++failures_;
    progress_.Note("Warning: the target has evicted keys, so it differs from the source. Raise its maxmemory");
  }
}

bool CopyTarget::CheckClaim() {
  if (survey_.HasMode(copy::kCutOver)) Fail({ErrorCode::kExists, "a cut-over has ended the copy"});
  for (const auto& [text, slots] : survey_.stamps.groups())
    if (Stamp::Decode(text).run > claim_.stamp.run) Fail("another copy or restore has taken over the target");
  return !error_;
}

bool CopyTarget::CatchUp() {
  Positions reached = survey_.stamps;
  // A slot that moves key by key leaves its position behind. That counts if no failover has set it back.
  SlotSet moved;
  for (const Positions& record : survey_.records) moved |= record.SameAs(confirmed_) & reached.At("");
  const Step adoption = {{moved, ""}, confirmed_.Within(moved)};
  Transmit(adoption, moved);
  reached.Assign(adoption.to);
  confirmed_ = reached;

  for (const Step& step : recent_) {
    const SlotSet slots = reached.SameAs(step.from);
    if (slots.none()) continue;
    Transmit(step, slots);
    reached.Assign(step.to.Within(slots));
  }
  ReadReplies();
  // A primary that has restarted may still give way to a replica with more data.
  const SlotSet lost = ~reached.SameAs(sent_);
  for (size_t node = 0; node < survey_.owned.size(); ++node)
    if (const std::string reason = primaries_.reached[node].info.Text("not_ready_because");
        !reason.empty() && (lost & survey_.owned[node]).any())
      obstacle_ = reason;
  if (lost.any() && obstacle_.empty())
    Fail({ErrorCode::kTryAgain, "the target has lost changes of " + SlotsText(lost)});
  return obstacle_.empty();
}

Reply CopyTarget::Read(int db, std::initializer_list<std::string_view> command) {
  const cluster::Slot slot = prefixes_.SlotOf(command.begin()[1]);
  std::string change;
  copy::AppendChange(change, slot, db, command);
  Reply reply;
  const auto read = [&] {
    Connection& node = *primaries_.reached[owners_[slot]].connection;
    reply = node.Call({"COPY-READ", sent_.Within(SlotSet().set(slot)).Encode(), change});
    if (reply.IsError() && !IsErrorOf(reply.text, ErrorKind::kWrongType)) OnRefusal(node, reply);
    return obstacle_.empty();
  };
  Drain();
  if (!error_ && !read()) Retry([&] { return CheckClaim() && CatchUp() && read(); });
  return reply;
}

void CopyTarget::ScanKeys(SlotSet slots, int db, const std::function<void(const std::vector<Reply>& keys)>& on_keys) {
  for (Drain(); slots.any() && !error_; Drain()) {
    const size_t node = owners_[slots._Find_first()];
    const SlotSet scanned = ScanNode(primaries_.reached[node].info.Text("run_id"), slots, db, on_keys);
    slots &= ~scanned;
    if (scanned.none()) Send(kNoSource, slots, kBusyPosition, {}, false);  // this waits until they are ready
  }
}

// Returns the slots that have stayed on the node. A cursor is valid only in one process.
SlotSet CopyTarget::ScanNode(const std::string& run_id, SlotSet slots, int db,
                             const std::function<void(const std::vector<Reply>& keys)>& on_keys) {
  std::string cursor = "0";
  for (int64_t slot = 0; slot < cluster::kSlotCount && slots.any(); Drain()) {
    const auto node =
        std::ranges::find(primaries_.reached, run_id, [](const Primary& one) { return one.info.Text("run_id"); });
    if (error_ || node == primaries_.reached.end()) return {};
    const Reply page = node->connection->Call(
        {"COPY-KEYS", sent_.Within(slots).Encode(), std::to_string(db), std::to_string(slot), cursor});
    if (page.elements.size() != 4) {
      OnRefusal(*node->connection, page);
      return {};
    }
    slots &= copy::DecodeSlots(page.elements[0].text).value_or(SlotSet());
    slot = page.elements[1].integer;
    cursor = page.elements[2].text;
    on_keys(page.elements[3].elements);
  }
  return slots;
}

Error CopyTarget::End(std::string_view cut_over_from) {
  const std::string mode = cut_over_from.empty() ? "" : fmt::format("{}{}", copy::kCutOver, cut_over_from);
  // A slot that is moving can bring the old mode to another node, so the last attempt only looks.
  Retry([&] {
    bool has_ended = true;
    for (size_t i = 0; i < survey_.modes.size(); ++i) {
      if (survey_.modes[i] == mode || (survey_.modes[i].empty() && survey_.owned[i].none())) continue;
      Connection& node = *primaries_.reached[i].connection;
      const Reply reply = mode.empty() ? node.Call({"COPY-END"}) : node.Call({"COPY-END", cut_over_from});
      // With synchronous replication, a spare may lack the replicas for any write.
      if (reply.IsError() && survey_.owned[i].none()) continue;
      has_ended = false;
      if (reply.IsError())
        OnRefusal(node, reply);
      else
        WaitForReplicas(node, primaries_.reached[i].info, endpoint_.connector().options.timeout_s, progress_);
    }
    return has_ended;
  });
  return error_;
}

}  // namespace tessera::tools
