#include "server/durability/crash_log_feed.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/base/clock.h"
#include "server/base/reused_buffer.h"

namespace tessera {

void CrashLogFeed::BeginFile(std::string path, std::string head) {
  new_files_.push_back({.at = buffer_.size(), .path = std::move(path), .head = std::move(head)});
}

persistence::Status CrashLogFeed::Attempt::Begin(persistence::FileSystem& files, const NewFile& next) const {
  // Each line costs a system call, and the start checks the whole log before it applies any of it.
  constexpr uint64_t kChecksumEveryBytes = 256 << 10;
  OpenFile& open = *file;
  if (open) open->Seal();
  const std::string follows = open ? persistence::AofFollowsLine(open->bytes()) : std::string();
  // On a volume without locks, another server may have a file of this name open.
  static_cast<void>(files.Remove(next.path));
  auto created = files.Open(next.path, persistence::OpenMode::kCreate);
  if (!created.ok()) return created.status();
  open.emplace(std::move(*created), next.path, 0, kChecksumEveryBytes);
  return open->Append(follows + next.head);
}

void CrashLogFeed::Attempt::Run(persistence::FileSystem& files) {
  constexpr int64_t kCallUsMax = 500, kBytesPerUsMin = 200;
  const int64_t begin_us = MonotonicUs();
  size_t written = 0;
  const auto write_up_to = [&](size_t end) {
    if (status.ok() && end > written) status = (*file)->Append(std::string_view(bytes).substr(written, end - written));
    written = end;
  };
  for (const NewFile& next : new_files) {
    write_up_to(next.at);
    if (status.ok()) status = Begin(files, next);
  }
  write_up_to(bytes.size());
  if (status.ok() && adds_checksum) (*file)->Seal();
  const int64_t usual_us = kCallUsMax + (static_cast<int64_t>(bytes.size()) / kBytesPerUsMin);
  lost_us = std::max<int64_t>(MonotonicUs() - begin_us - usual_us, 0);
}

void CrashLogFeed::Write(AofFeed::Caller caller) {
  // Many short waits would slow the clients down as much as one long wait.
  constexpr int64_t kSlowUsMax = 40'000;
  if (is_writing_ || !failure_.ok()) return;
  if (buffer_.empty() && new_files_.empty() && !wants_checksum_) {
    is_behind_ = is_behind_ && MonotonicUs() < stays_behind_until_us_;
    return;
  }
  is_writing_ = true;
  ++writes_begun_;
  if (attempt_.file != file_) attempt_.file = file_;
  attempt_.bytes.swap(buffer_);
  attempt_.new_files.swap(new_files_);
  attempt_.adds_checksum = std::exchange(wants_checksum_, false);
  attempt_capacity_ = attempt_.bytes.capacity();
  if (is_behind_) return WriteOnThread();
  if (caller == AofFeed::Caller::kEndOfIteration && !standby_.serving()) {
    standby_.Call([this] { attempt_.Run(files_); }, [this] { FallBehind(); });
  } else {
    WriteOnThread();
    if (!thread_.DrainFor(Standby::kTakeOverAfter)) return FallBehind();
  }
  slow_us_ += attempt_.lost_us;
  EndWrite();
  if (slow_us_ > kSlowUsMax && !is_behind_) FallBehind();
  if (!buffer_.empty()) Write(caller);  // the standby has served clients meanwhile
}

int64_t CrashLogFeed::writing_us() const {
  return is_writing_ && is_behind_ ? MonotonicUs() - std::max(handed_over_us_, fell_behind_us_) : 0;
}

void CrashLogFeed::WriteOnThread() {
  handed_over_us_ = MonotonicUs();
  const auto ended = [this, number = writes_begun_] {
    if (!is_writing_ || writes_begun_ != number) return;
    if (attempt_.lost_us == 0 && MonotonicUs() >= stays_behind_until_us_) is_behind_ = false;
    EndWrite();
  };
  thread_.Run([this] { attempt_.Run(files_); }, ended);
}

void CrashLogFeed::EndWrite() {
  constexpr size_t kBytesKept = 1 << 20;
  is_writing_ = false;
  if (attempt_.file != file_) {
    thread_.Run([closed = std::move(attempt_.file)] {}, {});
  } else if (!attempt_.status.ok()) {
    failure_ = attempt_.status;
  }
  if (!attempt_.status.ok()) attempt_.status = {};
  attempt_.new_files.clear();
  Empty(attempt_.bytes, kBytesKept);
  attempt_capacity_ = attempt_.bytes.capacity();
}

// After a single delay the log protects writes again as soon as it can. A disk that is slow again and again gets time.
void CrashLogFeed::FallBehind() {
  constexpr int64_t kRestUs = 1'000'000;
  const int64_t now_us = MonotonicUs();
  if (now_us - std::exchange(fell_behind_us_, now_us) < 2 * kRestUs) stays_behind_until_us_ = now_us + kRestUs;
  is_behind_ = true;
  slow_us_ = 0;
}

void CrashLogFeed::Close() {
  if (!is_writing_) attempt_.file.reset();
  // Closing a file may wait for the disk.
  thread_.Run([closed = std::exchange(file_, std::make_shared<OpenFile>())] {}, {});
  Empty(buffer_, 0);
  new_files_.clear();
  wants_checksum_ = false;
  failure_ = {};
}

}  // namespace tessera
