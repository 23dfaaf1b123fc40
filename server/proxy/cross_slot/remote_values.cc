// How the commands on copies get values and replies from the owners of their keys.
#include <utility>

#include "server/config/config.h"
#include "server/execution/draws.h"
#include "server/execution/gatekeeper.h"
#include "server/proxy/cross_slot/copies.h"
#include "server/scripting/scripts.h"
#include "server/store/hash.h"

namespace tessera::proxy::cross_slot {

using transactions::AppendItem;
using transactions::Item;

std::vector<Question> Copies::Await(std::vector<Question> questions) {
  if (MustStop() || questions.empty()) return {};
  questions_ = std::move(questions);
  RunningScript& script = services_.scripts.running();
  if (script.active()) {
    script.WhileSuspended([this] { fiber_.Pause(); });
  } else {
    fiber_.Pause();
  }
  for (const Question& question : questions_)
    if (question.reply.empty()) Fail("ERR The reply is too large");
  if (MustStop()) questions_.clear();
  return std::exchange(questions_, {});
}

// While a slot migrates key by key, all its keys must be on one node. So each must be where the first one is.
Question Copies::QuestionAbout(const Key& key) {
  Question question = {services_.keyspace.SlotOf(key.name)};
  if (const auto first = first_keys_.find(question.slot); first != first_keys_.end())
    AppendItem(question.items, Item::kKey, first->second->db, {first->second->name});
  return question;
}

// ---- copies

void Copies::LoadCopy(std::string_view items) {
  loaded_bytes_ += items.size();
  if (std::cmp_greater(loaded_bytes_, services_.config.proxy_max_transfer)) Fail(transactions::kTooLarge);
  if (!MustStop() && !Load(items)) Fail("ERR This node cannot read a value of another shard");
}

void Copies::Receive(const Key& key, Copy& copy, std::string_view reply, Copy::State state) {
  if (plan_->may_need_other_keys) first_keys_.try_emplace(services_.keyspace.SlotOf(key.name), &key);
  const auto note_existing = [&](size_t bytes) {
    copy.bytes = bytes;
    copy.position = loops_.existing.size();
    loops_.existing.push_back(&*plan_->copies.find(key));
  };
  if (flushed_.contains(key.db)) {
    copy.state = Copy::State::kWhole;
    DeleteFromOverlay(key);
    NoteChange(key);
  } else if (reply.starts_with(':')) {
    const int64_t bytes = protocol::RawInteger(reply);
    const bool may_travel = plan_->small_bytes != 0 && bytes <= services_.config.proxy_max_transfer / 4;
    copy.previews_left = may_travel ? bytes / static_cast<int64_t>(plan_->small_bytes) + 1 : INT64_MAX;
    if (IsOfThisNode(key)) copy.previews_left = 0;
    copy.state = Copy::State::kStaysAtOwner;
    copy.is_at_owner = true;
    note_existing(static_cast<size_t>(bytes));
  } else if (copy.is_guess && transactions::IsCopyOfMissingKey(protocol::RawText(reply))) {
    copy.state = state;
  } else {
    LoadCopy(protocol::RawText(reply));
    copy.state = state;
    const store::EntryRef entry = keyspace_.db(key.db).Peek(key.name);
    copy.is_at_owner = static_cast<bool>(entry);
    if (entry) note_existing(reply.size());
    if (!plan_->has_script || !copy.excerpt.whole || !entry || entry.object() == nullptr) return;
    if (IsOfThisNode(key)) return FetchWholeValue(key);  // a clone keeps the order
    copy.digest = store::HashKey(protocol::RawText(reply), keyspace_.hash_seed());
  }
}

bool Copies::HasCapacityFor(size_t bytes) const {
  return std::cmp_less_equal(loaded_bytes_ + bytes, services_.config.proxy_max_transfer / 2);
}

bool Copies::PrepareFetch(const Key& key, Copy& copy, Use use, bool is_only_key) {
  using enum Copy::State;
  if (copy.state == kStaysAtOwner) {
    // Any value will do for a deletion. The owner has found this one at the time of the transaction.
    if (use == Use::kDeletion && copy.is_of_loop && copy.changes == 0 && Repeat(key.db, Words{"SET", key.name, ""})) {
      copy.state = kWhole;
      return false;
    }
    // It has stayed only because it is one of many. The keys of one command share a round trip.
    const bool is_small = copy.bytes <= plan_->small_bytes && copy.changes == 0 && !IsOfThisNode(key);
    if (is_only_key || !is_small) {
      if (use == Use::kWholeValue) FetchWholeValue(key);
      return false;
    }
    copy.excerpt = {};
  }
  // An excerpt is as good as the value if it is about to be deleted.
  if (use == Use::kDeletion && copy.state == kExcerpt) copy.state = kWhole;
  if (copy.state == kWhole) return false;
  if (use == Use::kDeletion || flushed_.contains(key.db)) return true;
  copy.excerpt = {.whole = true};
  // An overlay knows nothing of a flush.
  if (use == Use::kAny && flushed_.empty())
    copy.excerpt.small_bytes = is_only_key && !HasCapacityFor(0) ? 0 : plan_->small_bytes;
  return true;
}

void Copies::AddFetch(Fetches& fetches, KeyAndCopy& entry) {
  auto& [key, copy] = entry;
  Question& question = fetches.questions.emplace_back(QuestionAbout(key));
  question.is_guess = copy.is_guess;
  copy.excerpt.AppendTo(question.items, key.db, key.name);
  copy.is_tracked = client_tracks_ && command_->is_script();
  if (copy.is_tracked) AppendItem(question.items, Item::kTrack, key.db, {key.name});
  fetches.copies.push_back(&entry);
}

bool Copies::AddGuess(Fetches& fetches, Key key, uint64_t small_bytes) {
  const auto [place, is_new] = plan_->copies.try_emplace(std::move(key));
  if (!is_new) return false;
  place->second = {.excerpt = {.whole = true, .small_bytes = small_bytes}, .is_guess = true};
  AddFetch(fetches, *place);
  return true;
}

void Copies::Fetch(const std::set<Key>& keys, Use use) {
  for (const Key& key : keys) RequireDatabases(transactions::OnlyDatabase(key.db));
  if (MustStop()) return;
  Fetches fetches;
  for (const Key& key : keys) {
    const auto [place, is_new] = plan_->copies.try_emplace(key);
    Copy& copy = place->second;
    if (is_new) plan_->other_key_bytes += kBytesPerCopy + key.name.size();
    if (is_new || copy.is_guess) OnFirstUse(key, copy);
    if (PrepareFetch(key, copy, use, keys.size() == 1)) AddFetch(fetches, *place);
  }
  if (!fetches.copies.empty()) {
    const Key& latest = fetches.copies.back()->first;
    if (use != Use::kWholeValue) AddKeysOfLoop(fetches, use);
    for (std::string& name : GuessNextKeys(latest)) AddGuess(fetches, {latest.db, std::move(name)}, plan_->small_bytes);
  } else if (use == Use::kAny) {
    AddSmallValuesOfLoop(fetches);
  }
  if (fetches.copies.empty()) return;
  if (std::cmp_greater(plan_->other_key_bytes, services_.config.proxy_max_transfer)) Fail(transactions::kTooLarge);
  const std::vector<Question> answered = Await(std::move(fetches.questions));
  for (size_t i = 0; i < answered.size(); ++i)
    Receive(fetches.copies[i]->first, fetches.copies[i]->second, answered[i].reply, Copy::State::kWhole);
}

void Copies::OnFirstUse(const Key& key, Copy& copy) {
  if (std::exchange(copy.is_guess, false)) InsertSorted(plan_->slots, services_.keyspace.SlotOf(key.name));
  if (undeclared_keys_.size() < KeyGuesses::kKeysMax && key.name.size() <= KeyGuesses::kKeyBytesMax)
    undeclared_keys_.push_back(key.name);
}

std::vector<std::string> Copies::GuessNextKeys(const Key& latest) const {
  const bool is_recorded = !undeclared_keys_.empty() && undeclared_keys_.back() == latest.name;
  if (command_->guesses == nullptr || !is_recorded || !flushed_.empty()) return {};
  return command_->guesses->After(undeclared_keys_.size() - 1, latest.name);
}

void Copies::OnOtherKey(int db, std::string_view name) {
  if (is_repeating() || MustStop()) return;
  const Key key = {db, std::string(name)};
  const auto copy = plan_->copies.find(key);
  if (copy != plan_->copies.end()) copy->second.is_used = true;
  if (copy != plan_->copies.end() && copy->second.state == Copy::State::kWhole) return;
  if (keys_of_patterns_) {
    keys_of_patterns_->insert(key);
  } else if (plan_->may_need_other_keys) {
    Fetch({key}, Use::kWholeValue);
  }
}

// A run of SORT without STORE shows the keys, so they take one round trip. Those of GET can depend on those of BY.
void Copies::FetchKeysOfPatterns(const CommandContext& ctx) {
  Words argv(ctx.argv.begin(), ctx.argv.end());
  argv[0] = ctx.row.name;
  for (std::vector<KeyPosition> keys; FindKeys(ctx.row, argv, keys) && keys.size() > 1; keys.clear())
    argv.erase(argv.begin() + keys[1].index - 1, argv.begin() + keys[1].index + 1);
  while (!MustStop()) {
    keys_of_patterns_.emplace();
    ReadCopies(ctx, argv);
    const std::set<Key> missing = *std::exchange(keys_of_patterns_, std::nullopt);
    if (missing.empty()) return;
    Fetch(missing, Use::kWholeValue);
  }
}

// ---- values that stay at their owners

bool Copies::Stays(const Key& key) const {
  const auto copy = plan_->copies.find(key);
  return copy != plan_->copies.end() && copy->second.state == Copy::State::kStaysAtOwner;
}

bool Copies::NeedsOwnersOrder(const CommandRow& row) const {
  const OrderUse use = OrderUseOf(row);
  // A draw is an index. It must give the same element as in the run that was undone.
  if (use == OrderUse::kDraw) return plan_->draws->commands <= plan_->draws->commands_in_place;
  return use != OrderUse::kNone;
}

bool Copies::NeedsPreview(CommandContext& ctx, const Key& key) {
  if (!plan_->has_script) return false;
  Copy& copy = plan_->copies.at(key);
  if (ctx.row.inspects_key() && copy.is_at_owner && copy.changes == 0 && !copy.has_failed_preview) return true;
  if (HasEarlyPreview(ctx, key)) return true;
  if (!NeedsOwnersOrder(ctx.row)) return false;
  if (Stays(key)) return !IsOfThisNode(key);
  return !copy.has_failed_preview && !HasOwnersOrder(ctx, key, copy);
}

bool Copies::HasOwnersOrder(CommandContext& ctx, const Key& key, Copy& copy) {
  if (!keyspace_.db(key.db).Peek(key.name)) return true;
  if (IsOfThisNode(key)) return !sends_values_;
  if (copy.digest == 0 || OrderUseOf(ctx.row) != OrderUse::kListing) return false;
  // Most small values keep the order in which their elements have arrived. That saves a round trip.
  std::string items;
  transactions::AppendCopy(ctx, key.name, {.whole = true}, SIZE_MAX, items);
  return store::HashKey(items, keyspace_.hash_seed()) == copy.digest;
}

void Copies::DeleteFromOverlay(const Key& key) {
  if (!plan_->MayUsePreviews()) return;
  const int slot = services_.keyspace.SlotOf(key.name);
  changes_[slot].push_back({&deletions_, deletions_.effects.size()});
  AppendItem(deletions_.effects.emplace_back(slot, "").second, Item::kEffect, key.db, {"DEL", key.name});
}

std::string Copies::Preview(const Key& key, std::string_view items) {
  std::vector<Question> questions = {QuestionAbout(key)};
  const int slot = questions[0].slot;
  std::string preview;
  AppendItem(preview, Item::kOverlay, 0, {id_});
  for (const Effect& effect : changes_[slot]) preview += effect.items();
  preview += items;
  changes_.erase(slot);
  AppendItem(questions[0].items, Item::kPreview, 0, {preview});
  const std::vector<Question> answered = Await(std::move(questions));
  if (answered.empty()) return {};
  const std::string_view result = protocol::RawText(answered[0].reply);
  if (result.empty()) {
    Copy& copy = plan_->copies.at(key);
    copy.excerpt.small_bytes = UINT64_MAX;
    copy.has_failed_preview = true;
    Fail(kPlanHasChanged);
  }
  return std::string(result);
}

void Copies::FetchWholeValue(const Key& key) {
  plan_->copies.at(key).state = Copy::State::kWhole;
  // No preview has changed it. If the lock has been dropped meanwhile, the transaction will fail.
  if (IsOfThisNode(key)) {
    if (!LoadClone(key.db, key.name)) Fail(kOutOfMemoryRefusal);
    return;
  }
  std::string fetch;
  Excerpt{.whole = true}.AppendTo(fetch, key.db, key.name);
  LoadCopy(Preview(key, fetch));
}

bool Copies::ShouldTravel(const Key& key) {
  Copy& copy = plan_->copies.at(key);
  return copy.previews_left-- <= 0 && (IsOfThisNode(key) || HasCapacityFor(copy.bytes));
}

std::string Copies::PreviewCommand(const CommandContext& ctx, const Key& key) {
  const Copy& copy = plan_->copies.at(key);
  const bool is_scan = OrderUseOf(ctx.row) == OrderUse::kCursor && ListsElements(ctx.row);
  if (is_scan) return TakeScanStep(ctx, copy.changes, [&](std::string_view item) { return Preview(key, item); });
  ++loops_.single_previews;
  std::string items;
  if (ctx.row.inspects_key() && copy.is_used && !detached_->session.no_touch)
    AppendItem(items, Item::kEffect, key.db, {"TOUCH", key.name});
  AppendItem(items, Item::kSettings, 0, {"0", ctx.reply.version() == 3 ? "3" : "2"});
  if (plan_->draws != nullptr) AppendItem(items, Item::kSeed, 0, {std::to_string(plan_->draws->command_seed())});
  AppendItem(items, Item::kRun, ctx.session.db, ctx.argv);
  return Preview(key, items);
}

void Copies::RunAtOwner(CommandContext& ctx, const Key& key) {
  std::string result = TakeEarlyPreview(ctx, key);
  const bool is_from_overlay = result.empty();
  if (is_from_overlay) result = PreviewCommand(ctx, key);
  const size_t length = protocol::ReplyScanner().Scan(result);
  if (length == protocol::ReplyScanner::kIncomplete || length == protocol::ReplyScanner::kInvalid) {
    Fail("ERR This node cannot read a reply of another shard");
    return ctx.reply.Null();
  }
  ReplyWithBytes(ctx, std::string_view(result).substr(0, length));
  if (length == result.size()) return;
  const std::string_view effects = std::string_view(result).substr(length);
  NoteChange(key);
  if (!Stays(key)) {
    replaceable_.erase(key);
    if (!Load(effects)) Fail("ERR This node cannot read a reply of another shard");
  }
  EffectsFor(key.name) = effects;
  CountEffects(command_->effects.size() - 1);
  if (is_from_overlay) changes_.erase(services_.keyspace.SlotOf(key.name));
}

void Copies::LoadExcerpt(const CommandContext& ctx, const Key& key) {
  const Need need = NeedOf(ctx.row, ctx.argv);
  const bool has_excerpt = need.extend != nullptr && ctx.row.group != Group::kStream;  // that has no entries
  Excerpt excerpt;
  for (const RequestKey& named : KeysOf(ctx)) {
    if (named.db != key.db || named.name != key.name) continue;
    if (has_excerpt) {
      need.extend(ctx.argv, named.index, excerpt);
    } else {
      excerpt.whole |= !(MayRunAtOwner(ctx.row) && IsDestination(ctx.row, named)) && !OnlyNeedsExistence(ctx.row);
    }
  }
  if (excerpt.whole) return FetchWholeValue(key);
  std::string fetch;
  excerpt.AppendTo(fetch, key.db, key.name);
  LoadCopy(Preview(key, fetch));
}

}  // namespace tessera::proxy::cross_slot
