#include "server/search/queries/local_query.h"

#include "protocol/glob.h"
#include "server/acl/request.h"
#include "server/acl/users.h"
#include "server/commands/specs.h"
#include "server/search/indexes/catalog.h"
#include "server/search/options.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

void ReadParameters(protocol::ArgReader& args, QueryOptions& options) {
  std::vector<std::string> words = ReadNames(args, "PARAMS");
  if (words.size() % 2 != 0) return args.Fail("Parameters must be specified in PARAM VALUE pairs");
  for (size_t i = 0; i < words.size(); i += 2)
    if (!options.parameters.emplace(words[i], std::move(words[i + 1])).second)
      args.Fail("Duplicate parameter `" + words[i] + "`");
}

class QueryTask final : public SlicedTask {
 public:
  QueryTask(const CommandContext& ctx, LiveIndex& live, QueryRequest request, std::shared_ptr<HitConsumer> consumer)
      : consumer_(std::move(consumer)), query_(ctx, live, std::move(request)) {}

  bool Step(const Pause& pause) override {
    if (!query_.Step([this](const Hit& hit) { consumer_->Add(hit); }, pause)) return false;
    for (Pacer pacer(pause, 16); consumer_->FinishSome();)
      if (pacer.ShouldPause()) return false;
    return true;
  }
  void Stop() override { query_.Stop(); }
  void Reply(protocol::ReplyWriter& reply, bool timed_out) override { consumer_->Finish(reply, timed_out); }

 private:
  const std::shared_ptr<HitConsumer> consumer_;
  LocalQuery query_;
};

}  // namespace

std::shared_ptr<LiveIndex> IndexOrError(CommandContext& ctx, std::string_view name) {
  std::shared_ptr<LiveIndex> live = CatalogOf(ctx.services).Find(name);
  if (live == nullptr)
    ctx.reply.Error(MissingIndexError(name), "ERR");
  else
    ++live->uses;
  return live;
}

std::string MissingIndexError(std::string_view name) {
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
  return request;
}

std::vector<std::string> ReadNames(protocol::ArgReader& args, std::string_view option) {
  const std::string error = "Bad arguments for " + std::string(option) + ": expected a count and as many values";
  const auto count = args.NextInt<uint32_t>(error);
  if (count > args.Remaining()) args.Fail(error);
  std::vector<std::string> names;
  while (args.ok() && names.size() < count) names.emplace_back(args.Next());
  return names;
}

std::vector<std::string> ReadFieldNames(protocol::ArgReader& args, std::string_view option) {
  std::vector<std::string> names = ReadNames(args, option);
  if (names.size() > kFieldNamesMax) args.Fail("Bad arguments for " + std::string(option) + ": too many fields");
  return names;
}

bool ReadQueryArgument(protocol::ArgReader& args, QueryRequest& request) {
  QueryOptions& options = request.query.options;
  if (args.Check("PARAMS")) {
    ReadParameters(args, options);
  } else if (args.Check("DIALECT")) {
    options.dialect =
        static_cast<int>(args.NextIntBetween(1, 4, "DIALECT requires a non negative integer >=1 and <= 4"));
  } else if (args.Check("TIMEOUT")) {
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
    options.tanh_factor = static_cast<double>(args.NextIntBetween(1, 10000));
  } else if (args.Check("EXPANDER")) {  // Redis's own expanders are always in effect
    if (!args.Check("DEFAULT") && !args.Check("SBSTEM") && !args.Check("SYNONYM") && !args.Check("PHONETIC"))
      args.Fail("No such expander " + std::string(args.Peek()));
  } else if (args.Check("PAYLOAD")) {
    options.payload = args.Next();
  } else if (args.Check("INFIELDS")) {
    if (auto names = ReadFieldNames(args, "INFIELDS"); !names.empty()) options.in_fields = std::move(names);
  } else if (args.Check("INKEYS")) {
    options.in_keys = ReadNames(args, "INKEYS");
  } else {
    return false;
  }
  return true;
}

std::function<bool(std::string_view key)> PermittedKeys(const CommandContext& ctx, KeyUse use) {
  if (ctx.session.user->unlimited()) return nullptr;
  // Judges the client's command as if it named the key, so that selectors and databases apply as they do elsewhere.
  static constexpr CommandRow kReader = {.name = "ft.search", .arity = 2, .flags = kReadOnly, .keys = kReadsKey};
  static constexpr CommandRow kDeleter = {.name = "ft.dropindex", .arity = 2, .flags = kWrite, .keys = kDeletesIn};
  return [user = ctx.session.user, &row = use == KeyUse::kRead ? kReader : kDeleter,
          number = ctx.services.users.command_numbers().Of(ctx.row),
          request = acl::Request()](std::string_view key) mutable {
    const std::string_view argv[] = {row.name, key};
    request.Begin(number, row, argv, 0);
    return user->Judge(request).allowed();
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
    : keyspace_(ctx.keyspace), index_(live.index), request_(std::move(request)), readable_(PermittedKeys(ctx)) {}

bool LocalQuery::Step(const QueryRun::Add& add, const Pause& pause) {
  if (ended_) return true;
  if (!run_) {
    QueryRun::Settings settings{.scores = request_.scores};
    if (readable_ || request_.key_filter || keyspace_.hidden_slots().any())
      settings.accepts = [this, hidden = keyspace_.hidden_slots()](std::string_view key) {
        return (!hidden.any() || !hidden.contains(keyspace_.Prepare(key).slot())) && (!readable_ || readable_(key)) &&
               (!request_.key_filter || request_.key_filter(key));
      };
    run_.emplace(index_, request_.query, std::move(settings));
  }
  ended_ = run_->Step(add, pause);
  if (ended_) run_.reset();
  return ended_;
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
  RunOnIndex(ctx, index, limit, budget,
             std::make_shared<QueryTask>(ctx, *index, std::move(request), std::move(consumer)));
}

}  // namespace tessera::search
