// Decodes the commands of an AOF file, pushed in pieces of any size:
//   command    = "*" count CRLF ("$" length CRLF bytes CRLF){count}
//   annotation = "#" text CRLF          (see aof_sum.h and aof_position.h; unknown ones are skipped)
// It tells an incomplete end, which a crash leaves, from bytes that are wrong. Memory follows the bytes received.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/aof/aof_position.h"
#include "persistence/aof/aof_sum.h"

namespace tessera::persistence {

enum class AofRead { kCommand, kNeedMore, kError };

class AofReader {
 public:
  // `start_offset`: of the first byte fed, for the offsets reported (a tail behind an RDB preamble).
  explicit AofReader(uint64_t start_offset = 0)
      : base_offset_(start_offset), safe_offset_(start_offset), sum_(start_offset) {}

  void Feed(std::string_view bytes);
  // kError is final. On kNeedMore at the end of the input, the file ends cleanly if AtBoundary(), otherwise it is cut
  // short and safe_offset() says where to cut it.
  AofRead Next();

  // Of the last kCommand; views are valid until the next Feed or Next.
  std::span<const std::string_view> argv() const { return argv_; }
  std::string_view following() const { return std::string_view(buffer_).substr(scan_); }  // not checked yet
  uint64_t command_begin() const { return command_begin_; }
  uint64_t command_end() const { return command_end_; }
  std::optional<int64_t> command_stream_offset() const { return command_stream_offset_; }  // see AofPosition

  bool AtBoundary() const { return position_ == buffer_.size() && !in_transaction_; }
  bool in_transaction() const { return in_transaction_; }
  // Everything before this is complete: the end of the last command or annotation outside a transaction, or of the last
  // complete transaction.
  uint64_t safe_offset() const { return safe_offset_; }
  // The replication offset at safe_offset(); none before the first offset line.
  std::optional<int64_t> replication_offset() const { return stream_position_.data_offset(); }
  std::optional<AofHistory> history() const {  // at safe_offset()
    return has_other_writer_ ? std::nullopt : stream_position_.history();
  }
  bool read_a_command() const { return command_end_ != 0; }

  // Everything before this is proven by checksum lines to be as it was written, or was before the first of them.
  uint64_t checked_offset() const { return sum_.begin(); }
  // What the last checksum line covers is as this server wrote it. Otherwise another may have written it.
  bool proven() const { return proven_; }

  // Of the byte that is wrong.
  uint64_t error_offset() const { return error_offset_; }
  const std::string& error_reason() const { return error_reason_; }
  bool has_wrong_sum() const { return has_wrong_sum_; }  // the error is in commands that were handed out

 private:
  enum class Line { kComplete, kNeedMore, kBad };
  Line ReadNumber(char mark, uint64_t* number);
  AofRead Fail(size_t at, std::string reason);
  AofRead FinishCommand();
  void ForgetConsumed();
  AofRead CheckSum(std::string_view line);
  void SumUpTo(size_t end);
  void MarkSafe();

  struct Argument {
    size_t begin;
    size_t length;
  };

  std::string buffer_;
  uint64_t base_offset_;  // of buffer_[0]
  size_t position_ = 0;   // start of the command or annotation being read
  size_t scan_ = 0;       // how far it was understood
  size_t bad_ = 0;        // the byte that ReadNumber stumbled over
  size_t line_scan_ = 0;  // how far a line end was looked for beyond scan_
  uint64_t arguments_left_ = 0;
  bool in_command_ = false;
  bool length_known_ = false;
  uint64_t length_ = 0;
  std::vector<Argument> arguments_;
  std::vector<std::string_view> argv_;
  uint64_t command_begin_ = 0;
  uint64_t command_end_ = 0;
  bool in_transaction_ = false;
  uint64_t safe_offset_ = 0;
  AofPosition stream_position_;
  std::optional<int64_t> command_stream_offset_;
  AofSum sum_;
  bool proven_ = false;
  bool has_other_writer_ = false;  // or an editor has inserted bytes
  size_t summed_ = 0;  // up to here the buffer is in sum_
  bool failed_ = false;
  bool has_wrong_sum_ = false;
  uint64_t error_offset_ = 0;
  std::string error_reason_;
};

}  // namespace tessera::persistence
