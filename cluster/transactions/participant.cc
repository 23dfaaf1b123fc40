#include "cluster/transactions/participant.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster::transactions {
namespace {

constexpr size_t kRecordedReplyMax = 4096;
constexpr size_t kEndingBytesMax = 16 << 20, kBytesPerEnding = 256;
constexpr Millis kEndingsKeptMs = 120'000;
// A backup renews its pause, but is slower than a coordinator. A pause without an owner has only the usual lease.
constexpr Millis kPauseMsMin = 10'000;
// A lock is late after this part of the lease, which is far more than a few round trips take.
constexpr Millis kLateAfterPartOfLease = 32;

// Starts the time if it has not started yet.
Millis TimeSince(std::optional<Millis>& since, Millis now) {
  if (!since) since = now;
  return now - *since;
}

uint16_t NumberAt(std::string_view bytes, size_t index) {
  return static_cast<uint16_t>(static_cast<uint8_t>(bytes[2 * index]) << 8 |
                               static_cast<uint8_t>(bytes[2 * index + 1]));
}

}  // namespace

std::string EncodeSlots(std::span<const Slot> slots) {
  std::string bytes;
  for (const Slot slot : slots) bytes += {static_cast<char>(slot >> 8), static_cast<char>(slot)};
  return bytes;
}

std::vector<Slot> DecodeSlots(std::string_view bytes) {
  std::vector<Slot> slots(std::min<size_t>(bytes.size() / 2, kSlotCount));
  for (size_t i = 0; i < slots.size(); ++i) slots[i] = NumberAt(bytes, i) % kSlotCount;
  return slots;
}

// decided, anchor, the number of slots, the number of peers, the slots, the peers: all u16, big-endian. Then the bytes.
std::string Record::Encode() const {
  const Slot head[] = {decided, anchor, static_cast<Slot>(slots.size()), static_cast<Slot>(peers.size())};
  return EncodeSlots(head).append(EncodeSlots(slots)).append(EncodeSlots(peers)).append(bytes);
}

std::optional<Record> Record::Decode(std::string_view bytes) {
  constexpr size_t kHeadBytes = 8;
  if (bytes.size() < kHeadBytes || NumberAt(bytes, 0) > 1 || NumberAt(bytes, 1) >= kSlotCount) return std::nullopt;
  const size_t slot_bytes = size_t{2} * NumberAt(bytes, 2), peer_bytes = size_t{2} * NumberAt(bytes, 3);
  const bool decided = NumberAt(bytes, 0) == 1;
  if (bytes.size() < kHeadBytes + slot_bytes + peer_bytes || (!decided && peer_bytes != 2)) return std::nullopt;
  return Record{decided, NumberAt(bytes, 1), DecodeSlots(bytes.substr(kHeadBytes, slot_bytes)),
                DecodeSlots(bytes.substr(kHeadBytes + slot_bytes, peer_bytes)),
                std::string(bytes.substr(kHeadBytes + slot_bytes + peer_bytes))};
}

Participant::Open* Participant::Find(const Id& id) {
  const auto found = open_.find(id);
  return found == open_.end() ? nullptr : &found->second;
}

bool Participant::HasRecord(const Id& id) const {
  const auto found = open_.find(id);
  return found != open_.end() && found->second.record;
}

bool Participant::Lock(const Id& id, Locks::Request request) {
  const auto [place, is_new] = open_.try_emplace(id);
  Open& open = place->second;
  if (is_new) locks_.Add(open.lock = std::move(request));
  Renew(id);
  return open.lock.is_held();
}

bool Participant::TryLock(const Id& id, Locks::Request request) {
  const auto [place, is_new] = open_.try_emplace(id);
  if (!is_new) return false;
  place->second.lock = std::move(request);
  if (locks_.TryAdd(place->second.lock)) return true;
  open_.erase(place);
  return false;
}

bool Participant::TryExtend(const Id& id, const std::vector<Slot>& slots) {
  if (HeldLock(id) == nullptr) return false;
  Renew(id);
  return locks_.TryExtend(Find(id)->lock, slots);
}

bool Participant::KeepsWaiting(const Id& id, Millis wait_ms) const {
  const Locks::Request* lock = HeldLock(id);
  if (lock == nullptr || now_ - open_.at(id).held_since.value_or(now_) < wait_ms / 8) return false;
  return std::ranges::any_of(open_, [&](const auto& entry) {
    const Open& other = entry.second;
    return other.lock.state == Locks::Request::State::kWaiting &&
           now_ - other.waiting_since.value_or(now_) >= wait_ms && Locks::AreInConflict(*lock, other.lock);
  });
}

void Participant::Renew(const Id& id) {
  if (Open* open = Find(id); open != nullptr && !open->abandoned) open->leased_since.reset();
}

const Locks::Request* Participant::HeldLock(const Id& id) const {
  const auto found = open_.find(id);
  return found == open_.end() || found->second.record || !found->second.lock.is_held() ? nullptr : &found->second.lock;
}

Slot Participant::Pin(const Id& id, Slot anchor) {
  Locks::Request& pin = Find(id)->pin;
  if (pin.is_held()) return pin.slots[0];
  pin.slots = {anchor};
  pin.databases = Find(id)->lock.databases;  // a migration needs all, and this saves a table
  locks_.Force(pin);
  return anchor;
}

void Participant::Unlock(Locks::Request& request) {
  for (const Locks::Request* granted : locks_.Remove(request)) host_.OnGranted(*granted);
}

void Participant::Close(const Id& id) {
  auto closed = open_.extract(id);
  if (closed.empty()) return;
  Unlock(closed.mapped().lock);
  Unlock(closed.mapped().pin);
}

bool Participant::Prepare(const Id& id, Slot decider, std::string work) {
  Open* open = Find(id);
  if (open == nullptr || open->record || !open->pin.is_held()) return false;
  open->record = Record{false, open->pin.slots[0], open->lock.slots, {decider}, std::move(work)};
  host_.Save(id, *open->record);
  return true;
}

std::optional<std::string> Participant::Decide(const Id& id, std::vector<Slot> others, std::string_view work,
                                               bool keeps_record) {
  Open* open = Find(id);
  if (open == nullptr || open->record || !open->pin.is_held()) return std::nullopt;
  open->record = Record{true, open->pin.slots[0], {}, std::move(others)};
  std::string reply = host_.Apply(work);
  if (open->record->peers.empty() && !keeps_record) {
    Close(id);
    return reply;
  }
  if (reply.size() <= kRecordedReplyMax) open->record->bytes = reply;
  host_.Save(id, *open->record);
  Unlock(open->lock);
  return reply;
}

std::optional<std::string> Participant::Commit(const Id& id, Slot anchor, bool by_coordinator) {
  const Open* open = Find(id);
  if (open == nullptr || !open->record || open->record->decided || open->record->anchor != anchor)
    return RememberedReply(id, anchor);
  std::string reply = host_.Apply(open->record->bytes);
  host_.Erase(id);
  Close(id);
  if (!by_coordinator) Remember(id, {anchor, reply});
  return reply;
}

bool Participant::Release(const Id& id) {
  const Open* open = Find(id);
  if (open == nullptr) return endings_.contains(id) && !endings_.at(id).reply;
  if (open->record && open->record->decided) return false;
  const bool was_held = open->lock.is_held();
  if (open->record) host_.Erase(id);
  Close(id);
  return was_held;
}

std::optional<std::string> Participant::Resolve(const Id& id, Slot anchor) {
  if (const Open* open = Find(id); open != nullptr && open->record)
    return open->record->decided ? std::optional(open->record->bytes) : std::nullopt;
  Close(id);
  return RememberedReply(id, anchor);
}

void Participant::Forget(const Id& id) {
  const Open* open = Find(id);
  if (open == nullptr || !open->record || !open->record->decided) return;
  host_.Erase(id);
  Close(id);
}

void Participant::Abandon(const Id& id) {
  if (HasRecord(id))
    Find(id)->abandoned = true;
  else
    Close(id);
}

void Participant::DropWaiting(const std::function<bool(const Locks::Request&)>& is_chosen) {
  std::vector<Id> ids;
  for (const auto& [id, open] : open_)
    if (open.lock.state == Locks::Request::State::kWaiting && is_chosen(open.lock)) ids.push_back(id);
  for (const Id& id : ids) {
    if (Find(id)->lock.is_held()) continue;  // it has only waited for one of the others
    host_.OnGranted(Find(id)->lock);
    Close(id);
  }
}

void Participant::Tick(Millis now, Millis lease_ms) {
  now_ = now;
  while (!ending_order_.empty() && now - ending_order_.front().first > kEndingsKeptMs) ForgetOldestEnding();
  FindLateLocks(lease_ms / kLateAfterPartOfLease);
  std::vector<Id> expired;
  for (auto& [id, open] : open_) {
    if ((!open.lock.is_held() && !open.record) || open.lock.mode == Mode::kDrain) continue;
    const Millis limit_ms =
        open.lock.mode == Mode::kPause && open.lock.owner != 0 ? std::max(lease_ms, kPauseMsMin) : lease_ms;
    if (TimeSince(open.leased_since, now) < limit_ms) continue;
    expired.push_back(id);
    open.is_overdue = TimeSince(open.expired_since, now) > lease_ms / 3;
  }
  for (const Id& id : expired) Abandon(id);
}

void Participant::FindLateLocks(Millis late_ms) {
  std::vector<Locks::Request*> late;
  for (auto& [id, open] : open_) {
    if (open.lock.state == Locks::Request::State::kNone) continue;
    if (TimeSince(open.lock.is_held() ? open.held_since : open.waiting_since, now_) > late_ms)
      late.push_back(&open.lock);
  }
  for (const Locks::Request* granted : locks_.SetLate(late)) host_.OnGranted(*granted);
}

bool Participant::IsOverdue(const Id& id) const {
  const auto found = open_.find(id);
  return found != open_.end() && found->second.is_overdue;
}

std::vector<Participant::Question> Participant::Recover() {
  std::vector<Id> abandoned;
  for (const auto& [id, open] : open_)
    if (open.abandoned) abandoned.push_back(id);
  std::vector<Question> questions;
  for (const Id& id : abandoned) {
    const Record& record = *Find(id)->record;
    for (const Slot peer : record.peers)
      questions.push_back({id, peer, record.decided ? Verb::kCommit : Verb::kResolve});
    if (!record.peers.empty()) continue;
    Remember(id, {record.anchor, record.bytes});
    Forget(id);
  }
  return questions;
}

void Participant::OnAnswer(const Question& question, bool yes) {
  if (!HasRecord(question.id)) return;
  const Slot anchor = Find(question.id)->record->anchor;
  if (question.verb == Verb::kCommit) {
    std::erase(Find(question.id)->record->peers, question.anchor);
  } else if (yes) {
    Commit(question.id, anchor, /*by_coordinator=*/false);
  } else {
    Release(question.id);
    Remember(question.id, {anchor, std::nullopt});
  }
}

size_t Participant::Ending::bytes() const { return kBytesPerEnding + (reply ? reply->size() : 0); }

std::optional<std::string> Participant::RememberedReply(const Id& id, Slot anchor) const {
  const auto ending = endings_.find(id);
  return ending == endings_.end() || ending->second.anchor != anchor ? std::nullopt : ending->second.reply;
}

void Participant::Remember(const Id& id, Ending ending) {
  const size_t bytes = ending.bytes();
  if (endings_.contains(id)) return;
  endings_[id] = std::move(ending);
  ending_order_.emplace_back(now_, id);
  for (ending_bytes_ += bytes; ending_bytes_ > kEndingBytesMax;) ForgetOldestEnding();
}

void Participant::ForgetOldestEnding() {
  const Ending ending = std::move(endings_.extract(ending_order_.front().second).mapped());
  ending_bytes_ -= ending.bytes();
  ending_order_.pop_front();
}

void Participant::Restore(const Id& id, std::optional<Record> record) {
  Open* open = Find(id);
  if (!record) return Close(id);
  if (open != nullptr && open->record) return;
  Close(id);
  open = &open_[id];
  open->abandoned = true;
  open->lock = {record->slots, Mode::kWrite};
  if (!record->decided) locks_.Force(open->lock);
  Pin(id, record->anchor);
  open->record = std::move(record);
}

std::vector<std::pair<Id, const Record*>> Participant::records() const {
  std::vector<std::pair<Id, const Record*>> records;
  for (const auto& [id, open] : open_)
    if (open.record) records.emplace_back(id, &*open.record);
  return records;
}

void Participant::DropLocks() {
  DropWaiting([](const Locks::Request&) { return true; });
  std::vector<Id> ids;
  for (const auto& [id, open] : open_) ids.push_back(id);
  for (const Id& id : ids) Abandon(id);
  // The times start again if this node becomes the primary again.
  for (auto& [id, open] : open_) {
    open.leased_since = open.expired_since = std::nullopt;
    open.is_overdue = false;
  }
  // They may describe changes that the new primary does not have.
  while (!ending_order_.empty()) ForgetOldestEnding();
}

}  // namespace tessera::cluster::transactions
