// Writes the files of the crash log (persistence/aof/crash_log_files.h), before the replies of a loop iteration leave.
//
// Unlike AofFeed, it makes no reply wait for long. If the disk is slow, the feed falls behind: a thread writes, and the
// replies leave without waiting for it. The files have no gap because of that. Loop thread.
#pragma once

#include <bit>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/aof/aof_increment.h"
#include "server/durability/aof_feed.h"

namespace tessera {

class CrashLogFeed {
 public:
  CrashLogFeed(Standby& standby, DiskThread& thread, persistence::FileSystem& files)
      : standby_(standby), thread_(thread), files_(files) {}

  // What is added from now on goes to a new file, after `head`. If a file is open, the new one follows it.
  void BeginFile(std::string path, std::string head);
  void Add(std::string_view bytes) {
    // The allocator would round any other size up, and memory_bytes() would miss that. It would count as data.
    const size_t needed = buffer_.size() + bytes.size();
    if (needed > buffer_.capacity()) [[unlikely]]
      buffer_.reserve(std::bit_ceil(needed + 1) - 1);
    buffer_.append(bytes);
  }
  void WantChecksum() { wants_checksum_ = true; }
  void Write(AofFeed::Caller caller);
  void Cron() { slow_us_ = 0; }  // every 100 ms
  // Drops what is not written yet. The next file follows none.
  void Close();

  bool is_behind() const { return is_behind_; }
  bool is_writing() const { return is_writing_; }
  int64_t writing_us() const;  // how long the running write has taken; 0 if there is none
  // After a failure, nothing more is written until Close.
  const persistence::Status& failure() const { return failure_; }
  size_t buffered() const { return buffer_.size(); }
  size_t capacity() const { return buffer_.capacity(); }
  size_t memory_bytes() const { return buffer_.capacity() + attempt_capacity_ - (2 * std::string().capacity()); }

 private:
  struct NewFile {
    size_t at;  // in the buffer
    std::string path, head;
  };
  using OpenFile = std::optional<persistence::AofIncrement>;
  // One write. The loop does not touch it while `is_writing_` is set.
  struct Attempt {
    std::shared_ptr<OpenFile> file;
    std::string bytes;
    std::vector<NewFile> new_files;
    bool adds_checksum = false;
    persistence::Status status;
    int64_t lost_us = 0;  // how much longer it took than on any sound disk

    void Run(persistence::FileSystem& files);
    persistence::Status Begin(persistence::FileSystem& files, const NewFile& next) const;
  };

  void WriteOnThread();
  void EndWrite();
  void FallBehind();

  Standby& standby_;
  DiskThread& thread_;
  persistence::FileSystem& files_;
  std::shared_ptr<OpenFile> file_ = std::make_shared<OpenFile>();
  std::string buffer_;
  std::vector<NewFile> new_files_;
  Attempt attempt_;
  size_t attempt_capacity_ = std::string().capacity();
  uint64_t writes_begun_ = 0;
  bool wants_checksum_ = false, is_writing_ = false, is_behind_ = false;
  int64_t slow_us_ = 0;         // for which slow writes have held up the loop since the last Cron
  int64_t handed_over_us_ = 0;  // when the thread got the last write
  int64_t fell_behind_us_ = 0, stays_behind_until_us_ = 0;
  persistence::Status failure_;
};

}  // namespace tessera
