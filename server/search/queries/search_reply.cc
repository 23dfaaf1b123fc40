// The replies of FT.SEARCH and FT.PROFILE.
#include "server/search/queries/profiling.h"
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
  if (part(request.with_ids, "raw_id")) reply.Integer(static_cast<int64_t>(row.sequence));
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
  const int64_t parts =
      1 + request.with_scores + request.with_ids + request.with_payloads + request.with_sort_keys + !request.no_content;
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

}  // namespace

Resumable ReplySearch(ReplyWriter& reply, const SearchRequest& request, SearchResult& result) {
  const bool profiled = request.query.options.profile != nullptr;
  if (profiled) BeginProfile(reply);
  for (Resumable rows = ReplySearchRows(reply, request, result); rows.Next();) co_yield {};
  if (profiled) EndProfile(reply, result.profiles, result.merge_profile);
}

}  // namespace tessera::search
