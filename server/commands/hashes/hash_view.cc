#include "server/commands/hashes/hash_view.h"

namespace tessera {
namespace {

// Deleted beside those that a command asks for.
constexpr size_t kOthersAtOnce = 100;

bool SomeAreDue(const CommandContext& ctx, store::EntryRef entry) {
  if (!entry || entry.type() != store::Type::kHash) return false;
  const int64_t first_ms = entry.object()->FirstElementExpiryMs();
  return first_ms != store::kNoExpiry && first_ms < ctx.now.unix_ms;
}

}  // namespace

store::EntryRef FindHashForWrite(CommandContext& ctx, std::string_view key) {
  const store::EntryRef entry = ctx.FindForWrite(key);
  if (!SomeAreDue(ctx, entry) || IsReplay(ctx.session)) return entry;
  (void)ctx.db().ExpireElements(key, kOthersAtOnce, ctx.argv.subspan(2));
  return ctx.db().Peek(key);
}

HashView::HashView(CommandContext& ctx, std::string_view key, Argv fields) : now_ms_(ctx.now.unix_ms) {
  store::EntryRef entry = ctx.Find(key);
  if (!CheckType(ctx, entry, store::Type::kHash)) return;
  ok_ = true;
  if (!SomeAreDue(ctx, entry) || IsReplay(ctx.session)) {
    hash_ = ValueOf<store::Hash>(entry);
    return;
  }
  if (ctx.keyspace.expiry_mode() == store::ExpiryMode::kDeleteExpired) {
    (void)ctx.db().ExpireElements(key, kOthersAtOnce, fields);
    entry = ctx.db().Peek(key);
  }
  hash_ = ValueOf<store::Hash>(entry);
  if (hash_ != nullptr && ctx.keyspace.expiry_mode() != store::ExpiryMode::kIgnore) hidden_ = hash_->CountDue(now_ms_);
}

store::ElementTree::Cursor HashView::Find(std::string_view field) const {
  if (hash_ == nullptr) return store::ElementTree::Cursor::None();
  const auto found = hash_->Find(field);
  return found.valid() && !Shows(found.element()) ? store::ElementTree::Cursor::None() : found;
}

int64_t HashView::ExpiryOf(std::string_view field) const {
  const bool is_shown = size() > 0 && (shows_all() || Find(field).valid());
  return is_shown ? hash_->ExpiryOf(field) : store::kNoExpiry;
}

bool HashView::IsDue(const uint8_t* element) const {
  const int64_t expiry_ms = hash_->ExpiryOf(element);
  return expiry_ms != store::kNoExpiry && expiry_ms < now_ms_;
}

}  // namespace tessera
