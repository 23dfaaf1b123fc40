// The replies of FT.SEARCH and FT.PROFILE.
#include "server/search/queries/reply_parts.h"
#include "server/search/queries/search_request.h"

namespace tessera::search {
namespace {

using protocol::ReplyWriter;

void ReplySortKey(ReplyWriter& reply, const SortKey& key) {
  if (key.kind == SortKey::Kind::kMissing) return reply.Null();
  const bool is_text = key.kind == SortKey::Kind::kString || !key.text.empty();
  reply.Bulk(is_text ? "$" + key.text : "#" + protocol::DoubleText(key.number));
}

// RESP3 names each part of a row. RESP2 has the same parts without their names.
void ReplySearchRow(ReplyWriter& reply, const SearchRequest& request, const SearchRow& row) {
  const auto part = [&reply](bool wanted, std::string_view name) {
    if (wanted && reply.version() == 3) reply.SimpleString(name);
    return wanted;
  };
  if (part(true, "id")) reply.Bulk(row.key);
  if (part(request.with_scores, "score")) {
    if (row.details != nullptr) reply.Array(2);
    reply.Double(row.score);
    if (row.details != nullptr) ReplyValue(reply, row.details->explanation);
  }
  if (part(request.with_payloads, "payload")) row.payload ? reply.Bulk(*row.payload) : reply.Null();
  if (part(request.with_sort_keys, "sortkey")) ReplySortKey(reply, row.sort_key);
  if (part(!request.no_content, "extra_attributes")) {
    reply.Map(std::ssize(row.fields));
    for (const auto& [name, value] : row.fields) {
      reply.Bulk(name);
      request.expands ? ReplyExpanded(reply, value) : reply.Bulk(value);
    }
  }
  if (part(reply.version() == 3, "values")) reply.Array(0);
}

std::string_view SearchWarning(const SearchRequest& request, const SearchResult& result) {
  return WarningOf(request.query, result.timed_out ? kTimeoutError : result.warning);
}

Resumable ReplySearchRows(ReplyWriter& reply, const SearchRequest& request, SearchResult& result) {
  const int64_t parts = 1 + request.with_scores + request.with_payloads + request.with_sort_keys + !request.no_content;
  if (reply.version() == 2) {
    reply.Array(1 + parts * std::ssize(result.rows));
    reply.Integer(static_cast<int64_t>(result.total));
  } else {
    reply.Map(5);
    reply.SimpleString("attributes");
    reply.Array(0);
    reply.SimpleString("format");
    reply.SimpleString(request.expands ? "EXPAND" : "STRING");
    reply.SimpleString("results");
    reply.Array(std::ssize(result.rows));
  }
  for (Every every(16); !result.rows.empty(); result.rows.pop_front()) {
    if (reply.version() == 3) reply.Map(parts + 1);
    ReplySearchRow(reply, request, result.rows.front());
    if (every.IsDue()) co_yield {};
  }
  if (reply.version() == 2) co_return;
  reply.SimpleString("total_results");
  reply.Integer(static_cast<int64_t>(result.total));
  reply.SimpleString("warning");
  const std::string_view warning = SearchWarning(request, result);
  reply.Array(warning.empty() ? 0 : 1);
  if (!warning.empty()) reply.Bulk(warning);
}

std::string_view IteratorName(const Query& query) {
  using Kind = QueryNode::Kind;
  if (query.knn) return "VECTOR";
  switch (query.root.kind) {
    case Kind::kNothing:
      return "EMPTY";
    case Kind::kAll:
      return "WILDCARD";
    case Kind::kTerm:
      return "TEXT";
    case Kind::kPhrase:
    case Kind::kAnd:
      return "INTERSECT";
    case Kind::kNot:
      return "NOT";
    case Kind::kOptional:
      return "OPTIONAL";
    case Kind::kTag:
      return "TAG";
    case Kind::kNumeric:
      return "NUMERIC";
    case Kind::kGeo:
      return "GEO";
    case Kind::kShape:
      return "GEO-SHAPE";
    case Kind::kMissing:
      return "MISSING";
    case Kind::kVectorRange:
      return "VECTOR";
    default:
      return "UNION";
  }
}

}  // namespace

Resumable ReplySearch(ReplyWriter& reply, const SearchRequest& request, SearchResult& result) {
  if (request.profile) BeginProfile(reply);
  for (Resumable rows = ReplySearchRows(reply, request, result); rows.Next();) co_yield {};
  if (request.profile) EndProfile(reply, *request.profile, request.query, result.total, SearchWarning(request, result));
}

void BeginProfile(ReplyWriter& reply) {
  if (reply.version() == 2) return reply.Array(2);
  reply.Map(2);
  reply.SimpleString("Results");
}

void EndProfile(ReplyWriter& reply, const SearchRequest::Profile& profile, const Query& query, uint64_t matches,
                std::string_view warning) {
  if (reply.version() == 3) reply.SimpleString("Profile");
  reply.Map(2);
  reply.SimpleString("Shards");
  reply.Array(1);
  reply.Map(6);
  reply.SimpleString("Total profile time");
  reply.Double(static_cast<double>(MonotonicUs() - profile.start_us) / 1000);
  reply.SimpleString("Parsing time");
  reply.Double(static_cast<double>(profile.parsed_us - profile.start_us) / 1000);
  reply.SimpleString("Pipeline creation time");
  reply.Double(0);  // it is part of the parsing time
  reply.SimpleString("Warning");
  reply.Bulk(warning.empty() ? "None" : warning);
  reply.SimpleString("Iterators profile");
  reply.Map(2);
  reply.SimpleString("Type");
  reply.SimpleString(IteratorName(query));
  reply.SimpleString("Counter");
  reply.Integer(static_cast<int64_t>(matches));
  reply.SimpleString("Plan");
  reply.Bulk(profile.plan);
  reply.SimpleString("Coordinator");
  reply.Map(0);
}

}  // namespace tessera::search
