#include "server/types/time_series/selection.h"

#include <utility>

#include "server/acl/users.h"
#include "server/store/background_free.h"
#include "server/types/time_series/label_index.h"
#include "server/values/types.h"

namespace tessera::time_series {

KeyAccess::KeyAccess(const CommandContext& ctx)
    : session_(ctx.session), command_(ctx.services.users.NumberOf(ctx.row)) {}

bool KeyAccess::Allows(std::string_view key) const {
  static constexpr CommandRow kReader = {.name = "ts.mget", .arity = 2, .flags = kReadOnly, .keys = kReadsKey};
  if (session_.user->unlimited()) return true;
  const std::string_view argv[] = {kReader.name, key};
  acl::Request request;
  request.Begin(command_, kReader, argv, session_.db);
  return session_.user->Judge(request).allowed();
}

Selection::Selection(const CommandContext& ctx, const LabelQuery& query, const shards::ShardPart* part,
                     ByteBudget& budget)
    : services_(ctx.services), db_(ctx.session.db), access_(ctx), query_(query), part_(part), budget_(budget) {}

Selection::~Selection() {
  Observe(false);
  DropCopies();
}

Resumable Selection::Collect() {
  if (part_ != nullptr && part_->empty()) co_return;
  const LabelIndex& index = services_.types.StateOf<LabelIndex>(kType);
  const auto start = [&](size_t per_step) {
    return index.Visit(db_, query_.matchers, per_step, [this](const std::string& key) { Update(key); });
  };
  size_t series_per_step = 256;
  for (Resumable scan = start(series_per_step); !budget_.exceeded() && scan.Next();) {
    Observe(true);
    co_yield {};
    if (std::exchange(starts_again_, false)) {
      DropCopies();
      scan = start(series_per_step *= 4);  // so that it ends, however often databases are swapped
    }
    UpdateChanged();
  }
  Observe(false);
}

Found Selection::Read() {
  Found found;
  for (uint64_t values = 0; !copies_.empty() && !budget_.exceeded();) {
    auto entry = copies_.extract(copies_.begin());
    Copy& copy = entry.mapped();
    Rows rows = query_.reads_samples() ? RunQuery(copy.samples, query_.range, budget_, copy.latest) : Rows();
    if (query_.range.with_empty && (values += rows.values.size()) > kEmptyBucketsMax) budget_.Fail(kTooManyBuckets);
    if (query_.exclude_empty && rows.size() == 0) continue;
    if (copy.allowed)
      found.emplace_hint(found.end(), std::move(entry.key()), FoundSeries{std::move(copy.labels), std::move(rows)});
    else
      query_.OnDeniedKey(budget_);
  }
  return found;
}

// A step may run outside a command, so it must not delete an expired key.
const Series* Selection::Peek(std::string_view key) const {
  const store::Database& db = services_.keyspace.db(db_);
  const store::EntryRef entry = db.Peek(key);
  return entry && !db.IsExpired(entry) ? ValueIf<Series>(entry) : nullptr;
}

std::optional<Sample> Selection::Latest(std::string_view key, const Series& series) {
  if (!query_.range.latest || !series.source) return std::nullopt;
  if (HasLinkInTransit(services_, db_, key, series)) budget_.Fail(kLinkInTransit);
  return PendingSample(Peek(*series.source), key);
}

void Selection::Update(const std::string& key) {
  constexpr uint64_t kStepsPerSeries = 16;
  if (part_ != nullptr && !part_->Includes(key)) return;
  auto place = copies_.lower_bound(key);
  if (place != copies_.end() && place->first == key) {
    const size_t bytes = query_.BytesOf(key, place->second.labels);
    budget_.Return(bytes);
    copied_bytes_ -= bytes;
    place = copies_.erase(place);
  }
  const Series* series = Peek(key);
  if (series == nullptr || !MatchAll(query_.matchers, series->labels())) return;
  Labels labels = query_.reads_labels() ? series->labels() : Labels();
  const size_t bytes = query_.BytesOf(key, labels);
  if (!budget_.Take(bytes)) return;
  copied_bytes_ += bytes;
  steps_ += kStepsPerSeries;
  if (query_.kind == LabelQuery::Kind::kRanges && !is_large()) steps_ += EstimateSteps(series->samples(), query_.range);
  copies_.emplace_hint(place, key,
                       Copy{std::move(labels), series->samples(), Latest(key, *series), access_.Allows(key)});
}

// It does not pause, but costs about as much as the writes did.
void Selection::UpdateChanged() {
  for (const std::string& key : std::exchange(changed_, {})) {
    Update(key);
    if (const Series* source = query_.range.latest ? Peek(key) : nullptr)
      for (const Rule& rule : source->rules) Update(rule.destination);
  }
}

void Selection::DropCopies() {
  store::FreeInBackground(services_.keyspace, copies_, copies_.size(), copied_bytes_);
  copies_.clear();
  budget_.Return(std::exchange(copied_bytes_, 0));
}

void Selection::Observe(bool on) {
  if (std::exchange(observing_, on) == on) return;
  on ? services_.keyspace.AddObserver(this) : services_.keyspace.RemoveObserver(this);
}

void Selection::OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) {
  if (db != db_ || kind == store::ChangeKind::kInternal || services_.keyspace.hidden_slots().contains(slot)) return;
  if (Peek(key) != nullptr || copies_.contains(key)) changed_.emplace(key);
}

}  // namespace tessera::time_series
