#include "server/search/aggregation/cursors.h"

#include <algorithm>
#include <utility>

#include "server/search/aggregation/rows.h"

namespace tessera::search {

void CursorOptions::Parse(protocol::ArgReader& args) {
  for (;;) {
    if (args.Check("COUNT"))
      count =
          static_cast<size_t>(args.NextIntBetween(1, INT32_MAX, "Bad arguments for COUNT: Expected a positive number"));
    else if (args.Check("MAXIDLE"))
      idle_ms = std::min(kIdleMsMax,
                         args.NextIntBetween(1, INT64_MAX, "Bad arguments for MAXIDLE: Expected a positive number"));
    else
      return;
  }
}

int64_t Cursors::Open(protocol::ReplyWriter& reply, const CursorOptions& options,
                      std::shared_ptr<aggregate::Pipeline> rows) {
  if (CountFor(options.index) >= kPerIndexMax) {
    reply.Error("INDEX_CURSOR_LIMIT of 128 has been reached for an index");
    return 0;
  }
  constexpr size_t kCursorBytes = 2048;
  const auto budget = std::make_shared<ByteBudget>(memory_);
  budget->Allow(ByteBudget::kUnlimited);
  budget->Take(kCursorBytes + options.index.size());
  rows->KeepOnlyOutput(budget);
  if (bytes_ + budget->held() > memory_.limit()) {
    reply.Error("ERR The open cursors need too much memory: read or delete them, or raise query-memory-limit");
    return 0;
  }
  bytes_ += budget->held();
  // The time keeps an id from an earlier process or another node from naming a cursor here. Ids stay below 2^53, which
  // JavaScript can represent.
  last_id_ = std::max(last_id_ + 1, loop_.now().unix_ms * 1000 + loop_.now().mono_us % 1000);
  open_[last_id_] = {options, std::move(rows), nullptr};
  Touch(last_id_);
  return last_id_;
}

void Cursors::Touch(int64_t id) {
  Cursor& cursor = open_.at(id);
  cursor.expiry = loop_.After(cursor.options.idle_ms, [this, id] { Close(id); });
}

bool Cursors::Has(int64_t id, std::string_view index, std::string_view user) const {
  const auto found = open_.find(id);
  return found != open_.end() && found->second.options.index == index && found->second.options.user == user;
}

void Cursors::Read(protocol::ReplyWriter& reply, int64_t id, size_t count, std::string_view warning) {
  Cursor& cursor = open_.at(id);
  if (count != 0) cursor.options.count = count;
  const size_t batch = std::min(cursor.options.count, cursor.rows->output().size());
  // As in Redis, a full batch leaves the cursor open even if no row is left.
  const bool last = batch < cursor.options.count;
  reply.Array(2);
  bytes_ -= cursor.rows->budget().held();
  ReplyRows(reply, *cursor.rows, batch, batch, warning);
  bytes_ += cursor.rows->budget().held();
  reply.Integer(last ? 0 : id);
  last ? Close(id) : Touch(id);
}

void Cursors::Close(int64_t id) {
  if (const auto closed = open_.extract(id)) bytes_ -= closed.mapped().rows->budget().held();
}

void Cursors::CloseAllOf(std::string_view index) {
  for (auto next = open_.begin(); next != open_.end();)
    if (const auto cursor = next++; cursor->second.options.index == index) Close(cursor->first);
}

size_t Cursors::CountFor(std::string_view index) const {
  return static_cast<size_t>(
      std::ranges::count_if(open_, [index](const auto& entry) { return entry.second.options.index == index; }));
}

}  // namespace tessera::search
