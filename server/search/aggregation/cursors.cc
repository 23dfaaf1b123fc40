#include "server/search/aggregation/cursors.h"

#include <algorithm>
#include <utility>

#include "server/search/aggregation/rows.h"

namespace tessera::search {

void CursorOptions::Parse(protocol::ArgReader& args, const CursorLimits& limits) {
  idle_ms = limits.idle_ms;
  per_index_max = limits.per_index;
  for (;;) {
    if (args.Check("COUNT"))
      count =
          static_cast<size_t>(args.NextIntBetween(1, INT32_MAX, "Bad arguments for COUNT: Expected a positive number"));
    else if (args.Check("MAXIDLE"))
      idle_ms = std::min(limits.idle_ms,
                         args.NextIntBetween(1, INT64_MAX, "Bad arguments for MAXIDLE: Expected a positive number"));
    else
      return;
  }
}

std::string Cursor::TakeKey() {
  std::string key = std::move(rest.keys.front());
  rest.keys.pop_front();
  rows->budget().Return(CursorRest::BytesOf(key));
  return key;
}

int64_t Cursors::Open(protocol::ReplyWriter& reply, const CursorOptions& options,
                      std::shared_ptr<aggregate::Pipeline> rows, CursorRest rest) {
  if (CountFor(options.index) >= options.per_index_max) {
    reply.Error("INDEX_CURSOR_LIMIT of " + std::to_string(options.per_index_max) + " has been reached for an index");
    return 0;
  }
  constexpr size_t kCursorBytes = 2048;
  const auto budget = std::make_shared<ByteBudget>(memory_);
  if (rest.keys.empty()) {
    budget->Allow(ByteBudget::kUnlimited);  // it cannot grow
    rows->TakeStages();
  }
  rows->budget().Return(rest.bytes);
  rows->UseBudget(budget);
  budget->Take(kCursorBytes + options.index.size() + rest.bytes);
  size_t bytes = budget->held();
  for (const auto& [id, cursor] : open_) bytes += cursor->rows->budget().held();
  if (budget->exceeded() || bytes > memory_.limit()) {
    reply.Error("ERR The open cursors need too much memory: read or delete them, or raise query-memory-limit");
    return 0;
  }
  // The time keeps an id from an earlier process or another node from naming a cursor here. Ids stay below 2^53, which
  // JavaScript can represent.
  last_id_ = std::max(last_id_ + 1, loop_.now().unix_ms * 1000 + loop_.now().mono_us % 1000);
  open_[last_id_] = std::make_shared<Cursor>(Cursor{last_id_, options, std::move(rows), std::move(rest)});
  Touch(*open_[last_id_]);
  return last_id_;
}

void Cursors::Touch(Cursor& cursor) {
  cursor.expiry =
      loop_.After(cursor.options.idle_ms, [this, &cursor] { cursor.in_use ? Touch(cursor) : Close(cursor.id); });
}

std::shared_ptr<Cursor> Cursors::Find(int64_t id, std::string_view index, std::string_view user) const {
  const auto found = open_.find(id);
  if (found == open_.end() || found->second->options.index != index || found->second->options.user != user)
    return nullptr;
  return found->second;
}

Resumable Cursors::Read(protocol::ReplyWriter& reply, const std::shared_ptr<Cursor>& cursor, std::string_view warning) {
  aggregate::Pipeline& rows = *cursor->rows;
  if (!rows.error().empty()) {
    reply.Error(rows.error());
    Close(cursor->id);
    co_return;
  }
  const size_t batch = std::min(cursor->options.count, rows.output().size());
  // As in Redis, a full batch leaves the cursor open even if no row is left.
  const bool last = batch < cursor->options.count && cursor->rest.keys.empty();
  reply.Array(2);
  for (Resumable writing = ReplyRows(reply, rows, batch, cursor->options.total.value_or(batch), warning);
       writing.Next();)
    co_yield {};
  reply.Integer(last ? 0 : cursor->id);
  last ? Close(cursor->id) : Touch(*cursor);
}

void Cursors::CloseAllOf(std::string_view index) {
  std::erase_if(open_, [index](const auto& entry) { return entry.second->options.index == index; });
}

size_t Cursors::CountFor(std::string_view index) const {
  return static_cast<size_t>(
      std::ranges::count_if(open_, [index](const auto& entry) { return entry.second->options.index == index; }));
}

}  // namespace tessera::search
