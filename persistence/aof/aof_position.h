// Annotations that record where an AOF stands in the replication stream. Redis skips them like all lines with '#'.
//
//   "#OFFSET:" n CRLF              The last change before this line ends at offset n, or the next command starts there.
//                                  Each command after it adds its length.
//   "#HISTORY:" id "," n CRLF      The file holds every change of replication history `id` up to offset n, and the
//                                  commands after this line are the stream's own bytes.
//   "#HISTORY:" CRLF               The commands after this line belong to no history.
//   "#STREAM" CRLF                 The SELECT after this line is part of the stream.
//
// Redis and older versions append to a file without these lines, and always start with SELECT. A SELECT without its
// #STREAM line therefore ends the history. A malformed line costs no data: it only makes the position unknown.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tessera::persistence {

std::string AofOffsetLine(int64_t offset);
std::string AofHistoryLine(std::string_view id, int64_t offset);  // `id` may be empty
inline constexpr std::string_view kAofStreamSelectLine = "#STREAM\r\n";

struct AofHistory {
  std::string id;
  int64_t offset = 0;  // the stream continues here
};

// Follows the position while a file is read. The results are those at the last Commit().
class AofPosition {
 public:
  void OnAnnotation(std::string_view line);  // with its line end
  // Returns the command's offset in the stream, if it is part of a history. `is_select`: outside a transaction.
  std::optional<int64_t> OnCommand(uint64_t length, bool is_select);
  // Everything read so far will be loaded: no transaction is open.
  void Commit();

  // Where the last change ends. Unlike the history's offset, this leaves out PINGs and messages after it.
  std::optional<int64_t> data_offset() const { return committed_offset_; }
  std::optional<AofHistory> history() const;

 private:
  void SetHistory(AofHistory history);

  std::optional<int64_t> offset_, committed_offset_;
  AofHistory history_, committed_history_;
  bool history_changed_ = false;  // since the last Commit, which runs for every command
  bool select_announced_ = false;
};

}  // namespace tessera::persistence
