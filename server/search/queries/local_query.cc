#include "server/search/queries/local_query.h"

#include "protocol/glob.h"
#include "server/acl/users.h"
#include "server/search/engine/counted.h"
#include "server/search/indexes/catalog.h"
#include "server/search/options.h"
#include "server/search/state.h"
#include "server/store/read_ahead.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

constexpr std::string_view kMissingIndexCode = "SEARCH_INDEX_NOT_FOUND";

void ReadParameters(protocol::ArgReader& args, QueryOptions& options) {
  std::vector<std::string> words = ReadCounted(args, "PARAMS");
  if (words.size() % 2 != 0) return args.Fail("Parameters must be specified in PARAM VALUE pairs");
  for (size_t i = 0; i < words.size(); i += 2)
    if (!options.parameters.emplace(words[i], std::move(words[i + 1])).second)
      args.Fail("Duplicate parameter `" + words[i] + "`");
}

// One more than the position of the last field that the query names.
size_t FieldsNamedBy(const QueryNode& node, const Schema& schema) {
  size_t fields = std::max(node.field, node.vector.field) + 1U;
  for (size_t i = fields; i < schema.fields.size() && !node.text_fields.all(); ++i)
    if (schema.fields[i].type == FieldType::kText && node.text_fields[schema.fields[i].text_ordinal]) fields = i + 1;
  for (const QueryNode& child : node.children) fields = std::max(fields, FieldsNamedBy(child, schema));
  return fields;
}

void ExcludeTextField(QueryNode& node, size_t text_ordinal) {
  using Kind = QueryNode::Kind;
  if (node.kind >= Kind::kTerm && node.kind <= Kind::kFuzzy) node.text_fields.reset(text_ordinal);
  if (node.kind == Kind::kTag) return;
  for (QueryNode& child : node.children) ExcludeTextField(child, text_ordinal);
}

class QueryTask final : public TaskWithLongReply {
 public:
  QueryTask(const CommandContext& ctx, LiveIndex& live, QueryRequest request, std::shared_ptr<HitConsumer> consumer)
      : consumer_(std::move(consumer)), query_(ctx, live, std::move(request)) {}

  bool Step(const Pause& pause) override {
    if (!query_.Step([this](const Hit& hit) { consumer_->Add(hit); }, pause, consumer_->DocumentsNeeded()))
      return false;
    for (Pacer pacer(pause, 16); consumer_->FinishSome();)
      if (pacer.ShouldPause()) return false;
    return true;
  }
  bool PrepareWorkerStep() override { return query_.PrepareWorkerStep(); }
  void StepOnWorker(const Pause& pause) override { query_.StepOnWorker(pause); }
  size_t FieldsNeeded() const { return query_.FieldsNeeded(); }
  void Stop() override { query_.Stop(); }
  Resumable ReplyInSteps(protocol::ReplyWriter& reply, bool timed_out) override {
    return consumer_->Finish(reply, timed_out);
  }

 private:
  const std::shared_ptr<HitConsumer> consumer_;
  LocalQuery query_;
};

}  // namespace

std::shared_ptr<LiveIndex> IndexOrError(CommandContext& ctx, std::string_view name) {
  std::shared_ptr<LiveIndex> live = CatalogOf(ctx.services).Find(name);
  if (live == nullptr) {
    const std::string error = MissingIndexError(ctx.config, name);
    ctx.reply.Error(error, error.starts_with(kMissingIndexCode) ? kMissingIndexCode : "ERR");
    return nullptr;
  }
  ++live->uses;
  if (live->schema().idle_seconds_max) StateOf(ctx.services).temporaries.Touch(*live);
  return live;
}

std::string MissingIndexError(const config::Config& config, std::string_view name, std::string_view older) {
  if (ReportsVersion(config, 8, 8)) return std::string(kMissingIndexCode) + " Index not found: " + std::string(name);
  if (!older.empty()) return std::string(older);
  // Redis's text begins with the name. A first word of the name must not look like an error code, such as MOVED.
  const bool has_words = name.find_first_of(" \r\n") != std::string_view::npos;
  return (has_words ? "ERR " : "") + std::string(name) + ": no such index";
}

QueryRequest DefaultQueryRequest(const CommandContext& ctx) {
  const Settings settings = SettingsOf(ctx.config);
  QueryRequest request = {{}, {.options = {.budget = std::make_shared<RequestBudget>(ctx)}}};
  size_t bytes = 0;
  for (const std::string_view argument : ctx.argv) bytes += sizeof(std::string) + argument.size();
  request.query.options.budget->Take(bytes, kRequestCopies);
  request.timeout_ms = settings.timeout_ms;
  request.partial = settings.partial_on_timeout;
  request.query.options.dialect = settings.dialect;
  request.query.options.prefix_length_min = settings.prefix_length_min;
  request.query.options.expansions_max = settings.expansions_max;
  request.query.options.scorer = settings.scorer;
  request.query.options.tanh_factor = settings.tanh_factor;
  return request;
}

std::vector<std::string> ReadFieldNames(protocol::ArgReader& args, std::string_view option) {
  std::vector<std::string> names = ReadCounted(args, option);
  if (names.size() > kFieldNamesMax) args.Fail("Bad arguments for " + std::string(option) + ": too many fields");
  return names;
}

bool ReadQueryArgument(protocol::ArgReader& args, QueryRequest& request) {
  QueryOptions& options = request.query.options;
  if (args.Check("PARAMS")) {
    ReadParameters(args, options);
  } else if (args.Check("FORMAT")) {
    if (!args.HasNext()) args.Fail("Need an argument for FORMAT");
    request.expands = args.Check("EXPAND");
    if (!request.expands && !args.Check("STRING"))
      args.Fail("FORMAT " + std::string(args.Peek()) + " is not supported");
    if (request.expands && !request.dialect_given) options.dialect = std::max(options.dialect, 3);
  } else if (args.Check("DIALECT")) {
    if (!args.HasNext()) args.Fail("Need an argument for DIALECT");
    request.dialect_given = true;
    options.dialect =
        static_cast<int>(args.NextIntBetween(1, 4, "DIALECT requires a non negative integer >=1 and <= 4"));
  } else if (args.Check("TIMEOUT")) {
    if (!args.HasNext()) args.Fail("Need argument for TIMEOUT");
    request.timeout_ms = args.NextIntBetween(0, INT32_MAX, "TIMEOUT requires a non negative integer");
  } else if (args.Check("SOMESHARDS")) {
    request.some_shards = true;
  } else if (args.Check("ALLSHARDS")) {
    request.some_shards = false;
  } else if (args.Check("VERBATIM")) {
    options.verbatim = true;
  } else if (args.Check("NOSTOPWORDS")) {
    options.no_stop_words = true;
  } else if (args.Check("INORDER")) {
    options.in_order = true;
  } else if (args.Check("SLOP")) {
    options.slop = static_cast<int>(args.NextIntBetween(-1, INT32_MAX, "Bad arguments for SLOP"));
  } else if (args.Check("LANGUAGE")) {
    options.language = FoldCase(args.Next());
    if (!IsKnownLanguage(options.language)) args.Fail("No such language: " + options.language);
  } else if (args.Check("SCORER")) {
    const std::string_view name = args.Next();
    options.scorer = ScorerNamed(name).value_or(options.scorer);
    if (!ScorerNamed(name)) args.Fail("No such scorer " + std::string(name));
  } else if (args.Check("BM25STD_TANH_FACTOR")) {
    options.tanh_factor =
        static_cast<double>(args.NextIntBetween(1, 10000, "BM25STD_TANH_FACTOR must be between 1 and 10000 inclusive"));
  } else if (args.Check("EXPANDER")) {  // Redis's own expanders are always in effect, and it ignores other names
    args.Next();
  } else if (args.Check("PAYLOAD")) {
    options.payload = args.Next();
  } else if (args.Check("INFIELDS")) {
    if (auto names = ReadFieldNames(args, "INFIELDS"); !names.empty()) options.in_fields = std::move(names);
  } else if (args.Check("INKEYS")) {
    options.in_keys = ReadCounted(args, "INKEYS");
  } else {
    return false;
  }
  return true;
}

std::function<bool(std::string_view key)> PermittedKeys(const CommandContext& ctx, KeyUse use) {
  if (ctx.session.user->unlimited()) return nullptr;
  return [patterns = shards::PermittedPatterns(ctx, use)](std::string_view key) {
    return std::ranges::any_of(
        patterns, [key](const std::string& glob) { return glob == "*" || protocol::GlobMatch(glob, key); });
  };
}

bool CheckWholeIndex(CommandContext& ctx, const Schema& schema, KeyUse use) {
  const std::vector<std::string> patterns = shards::PermittedPatterns(ctx, use);
  const auto is_covered = [&](const std::string& prefix) {
    // A pattern that ends with * matches every continuation of a text that it matches, unless that * is escaped.
    return std::ranges::any_of(patterns, [&](std::string_view pattern) {
      return pattern == "*" || (pattern.ends_with('*') && protocol::GlobMatch(pattern, prefix) &&
                                protocol::GlobMatch(pattern, prefix + "x"));
    });
  };
  if (std::ranges::all_of(schema.prefixes, is_covered)) return true;
  ctx.reply.Error(use == KeyUse::kRead ? "NOPERM The user may not read all keys of the index"
                                       : "NOPERM The user may not write all keys of the index");
  return false;
}

LocalQuery::LocalQuery(const CommandContext& ctx, LiveIndex& live, QueryRequest request)
    : keyspace_(ctx.keyspace), live_(live), request_(std::move(request)), readable_(PermittedKeys(ctx)) {
  live.dialects_used.set(static_cast<size_t>(request_.query.options.dialect - 1));
}

size_t LocalQuery::FieldsNeeded() const {
  if (!live_.backfilling) return 1;
  const Query& query = request_.query;
  return std::max<size_t>(
      {FieldsNamedBy(query.root, live_.schema()), query.knn ? query.knn->field + 1U : 0, request_.sort_field + 1});
}

void LocalQuery::Begin() {
  // Only some documents have the words of new fields so far.
  if (live_.backfilling && live_.complete_fields >= FieldsNeeded())
    for (const Field& field : std::span(live_.schema().fields).subspan(live_.complete_fields))
      if (field.type == FieldType::kText) ExcludeTextField(request_.query.root, field.text_ordinal);

  QueryRun::Settings settings{.scores = request_.scores};
  if (readable_ || request_.key_filter || keyspace_.hidden_slots().any())
    settings.accepts = [this, hidden = keyspace_.hidden_slots()](std::string_view key) {
      return (!hidden.any() || !hidden.contains(keyspace_.SlotOf(key))) && (!readable_ || readable_(key)) &&
             (!request_.key_filter || request_.key_filter(key));
    };
  run_.emplace(live_.index, request_.query, std::move(settings));

  // A search among fewer vectors takes less time than waking a worker.
  constexpr size_t kManyVectorBytes = 1 << 20;
  const std::optional<VectorClause>& knn = request_.query.knn;
  if (knn && live_.index.vectors(knn->field).MemoryBytes() >= kManyVectorBytes) place_ = Place::kWorker;
}

void LocalQuery::Collect(size_t hits_max, const Pause& pause) {
  run_ended_ = run_->Step([this](const Hit& hit) { collected_.push_back(hit); },
                          [&] { return collected_.size() >= hits_max || pause(); });
}

// Returns false if it has paused.
bool LocalQuery::PassOn(const QueryRun::Add& add, const Pause& pause, uint64_t documents) {
  const size_t needed_end = passed_on_ + std::min<uint64_t>(documents, collected_.size() - passed_on_);
  for (Pacer pacer(pause, 16); passed_on_ < collected_.size();) {
    if (passed_on_ < needed_end)
      store::ReadKeysAhead(keyspace_, 0, &collected_[passed_on_], collected_.data() + needed_end,
                           std::mem_fn(&Hit::key));
    add(collected_[passed_on_++]);
    if (pacer.ShouldPause()) return false;
  }
  collected_.clear();
  passed_on_ = 0;
  return true;
}

bool LocalQuery::Step(const QueryRun::Add& add, const Pause& pause, uint64_t documents) {
  if (ended_) return true;
  if (!run_) Begin();
  const bool reads_ahead = documents != 0 && keyspace_.bytes_on_disk() != 0;
  if (place_ == Place::kLoopAtFirst) place_ = Place::kWorker;
  if (reads_ahead && collected_.empty() && !run_ended_) Collect(store::ReadAhead::kItemsMax, pause);
  if (reads_ahead || !collected_.empty()) {
    if (!PassOn(add, pause, reads_ahead ? documents : 0)) return false;
  } else if (!run_ended_) {
    run_ended_ = run_->Step(add, pause);
  }
  ended_ = run_ended_;
  if (ended_) run_.reset();
  return ended_;
}

bool LocalQuery::PrepareWorkerStep() {
  if (!run_ && !ended_) Begin();
  prepared_ = place_ == Place::kWorker && !ended_ && !run_ended_ && collected_.empty() && !live_.gate.closed();
  return prepared_;
}

void LocalQuery::StepOnWorker(const Pause& pause) {
  // If the hits come this fast, most of the work is their consumer's, which needs the loop.
  constexpr size_t kHitsMax = 4096;
  if (!prepared_) return;
  live_.gate.TryRead([&] { Collect(kHitsMax, [&] { return live_.gate.closed() || pause(); }); });
  if (collected_.size() >= kHitsMax) place_ = Place::kLoop;
}

void LocalQuery::Stop() {
  if (run_)
    run_->Stop();
  else
    ended_ = true;
}

void RunQuery(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, QueryRequest request,
              std::shared_ptr<HitConsumer> consumer) {
  const TimeLimit limit = {request.timeout_ms, request.partial};
  const std::shared_ptr<ByteBudget> budget = request.query.options.budget;
  const auto task = std::make_shared<QueryTask>(ctx, *index, std::move(request), std::move(consumer));
  RunOnIndex(ctx, index, limit, budget, task, task->FieldsNeeded());
}

}  // namespace tessera::search
