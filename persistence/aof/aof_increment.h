// The file of an AOF to which commands are appended. It adds the checksum lines (aof_sum.h), and removes what a failed
// write has left.
//
// One thread at a time may use it. Another may sync file() meanwhile. After a failed sync, earlier bytes may be lost
// although a later sync succeeds.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "persistence/aof/aof_sum.h"
#include "persistence/files/file_system.h"

namespace tessera::persistence {

// The first line of an increment that was begun before the previous one was synced. It has that file's size.
//   "#FOLLOWS:" bytes CRLF
inline constexpr std::string_view kAofFollowsMark = "#FOLLOWS:";
std::string AofFollowsLine(uint64_t bytes);
// `head` is the beginning of an increment.
std::optional<uint64_t> ParseAofFollowsLine(std::string_view head);

class AofIncrement {
 public:
  // `bytes` is the size of the file.
  AofIncrement(std::unique_ptr<File> file, std::string path, uint64_t bytes, uint64_t sum_every_bytes = 4096);

  // All or nothing. After a failure, the same bytes may be tried again.
  Status Append(std::string_view bytes);
  // Covers what was appended with a checksum line. Append does that every few kilobytes.
  void Seal();
  bool is_sealed() const { return sum_.length() == 0; }
  // Ends this file, so that `next` can continue it. The caller syncs this file before it relies on a sync of `next`.
  Status HandOverTo(AofIncrement& next);
  // Ends this file and syncs it.
  Status Close();
  // Fails if the file was deleted: no start would find what is appended to it.
  Status CheckExists();
  // Returns whether another process has appended since the last call. bytes() then includes what it has written.
  bool NoticeOtherWriter();
  bool has_other_writer() const { return has_other_writer_; }  // ever

  const std::shared_ptr<File>& file() const { return file_; }
  uint64_t bytes() const { return bytes_; }

 private:
  Status Write(std::string_view bytes);
  Status WriteSum();
  Status RepairTail();

  std::shared_ptr<File> file_;
  std::string path_;
  uint64_t bytes_;
  uint64_t sum_every_bytes_;
  uint64_t failed_bytes_ = 0;  // of a write whose remains may be at the end of the file
  uint64_t torn_bytes_ = 0;    // those of them that are known to be there
  bool has_other_writer_ = false;
  AofSum sum_;
  bool sum_begun_;          // otherwise a line must first say that nothing is known of the bytes before it
  std::string first_line_;  // written with the first command, so that an unused file stays empty
};

}  // namespace tessera::persistence
