// The results of aggregations that clients read in batches. A cursor holds the finished rows, so later writes do not
// change them. It exists only on the node that created it, and only for the same user. The cursors of a node share the
// limit of one query, and end with their index.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "protocol/args.h"
#include "protocol/reply_writer.h"
#include "server/net/event_loop.h"
#include "server/search/engine/aggregate/pipeline.h"

namespace tessera::search {

struct CursorOptions {
  static constexpr int64_t kIdleMsMax = 300000;

  // Reads what follows WITHCURSOR.
  void Parse(protocol::ArgReader& args);

  size_t count = 1000;
  int64_t idle_ms = kIdleMsMax;
  std::string index, user;
};

class Cursors {
 public:
  static constexpr size_t kPerIndexMax = 128;

  Cursors(EventLoop& loop, ByteBudget::Pool& memory) : loop_(loop), memory_(memory) {}

  // Returns the id, or replies with an error and returns 0.
  int64_t Open(protocol::ReplyWriter& reply, const CursorOptions& options, std::shared_ptr<aggregate::Pipeline> rows);
  bool Has(int64_t id, std::string_view index, std::string_view user) const;
  // Sends the next batch and the id, which is 0 after the last batch. A `count` of 0 keeps the batch size.
  void Read(protocol::ReplyWriter& reply, int64_t id, size_t count = 0, std::string_view warning = {});
  void Close(int64_t id);
  void CloseAllOf(std::string_view index);
  size_t CountFor(std::string_view index) const;
  size_t size() const { return open_.size(); }

 private:
  struct Cursor {
    CursorOptions options;
    std::shared_ptr<aggregate::Pipeline> rows;
    std::unique_ptr<EventLoop::Timer> expiry;
  };
  void Touch(int64_t id);

  EventLoop& loop_;
  ByteBudget::Pool& memory_;
  size_t bytes_ = 0;  // of all cursors
  std::map<int64_t, Cursor> open_;
  int64_t last_id_ = 0;
};

}  // namespace tessera::search
