#include "persistence/aof/aof_increment.h"

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <charconv>
#include <utility>

#include "fmt/format.h"

namespace tessera::persistence {

std::string AofFollowsLine(uint64_t bytes) { return fmt::format("{}{}\r\n", kAofFollowsMark, bytes); }

std::optional<uint64_t> ParseAofFollowsLine(std::string_view head) {
  if (!head.starts_with(kAofFollowsMark)) return std::nullopt;
  const std::string_view rest = head.substr(kAofFollowsMark.size());
  uint64_t bytes = 0;
  const auto [stop, error] = std::from_chars(rest.data(), rest.data() + rest.size(), bytes);
  const bool is_complete =
      error == std::errc() && rest.substr(static_cast<size_t>(stop - rest.data())).starts_with("\r\n");
  return is_complete ? std::optional(bytes) : std::nullopt;
}

AofIncrement::AofIncrement(std::unique_ptr<File> file, std::string path, uint64_t bytes, uint64_t sum_every_bytes)
    : file_(std::move(file)),
      path_(std::move(path)),
      bytes_(bytes),
      sum_every_bytes_(sum_every_bytes),
      sum_(bytes),
      sum_begun_(bytes == 0) {}

Status AofIncrement::Append(std::string_view bytes) {
  if (Status status = RepairTail(); !status.ok()) return status;
  if (!sum_begun_) {
    if (Status status = WriteSum(); !status.ok()) return status;
  }
  if (!first_line_.empty()) {
    if (Status status = Write(first_line_); !status.ok()) return status;
    sum_.Add(std::exchange(first_line_, {}));
  }
  if (Status status = Write(bytes); !status.ok()) return status;
  sum_.Add(bytes);
  if (sum_.length() >= sum_every_bytes_) Seal();
  return {};
}

void AofIncrement::Seal() {
  // The next append notices a disk that refuses, and the line is tried again then.
  if (failed_bytes_ == 0 && !is_sealed()) static_cast<void>(WriteSum());
}

Status AofIncrement::HandOverTo(AofIncrement& next) {
  assert(next.bytes_ == 0);
  Seal();
  if (Status status = RepairTail(); !status.ok()) return status;
  next.first_line_ = AofFollowsLine(bytes_);
  return {};
}

Status AofIncrement::Close() {
  Seal();
  if (Status status = RepairTail(); !status.ok()) return status;
  return file_->Sync();
}

Status AofIncrement::CheckExists() {
  const Result<bool> named = file_->HasName();
  if (!named.ok()) return named.status();
  return *named ? Status() : Status::FromErrno(ENOENT, "continue writing", path_);
}

bool AofIncrement::NoticeOtherWriter() {
  const Result<uint64_t> size = file_->Size();
  if (!size.ok() || *size <= bytes_ + failed_bytes_) return false;
  bytes_ = *size - torn_bytes_;
  sum_ = AofSum(bytes_);
  sum_begun_ = false;
  return has_other_writer_ = true;
}

Status AofIncrement::Write(std::string_view bytes) {
  for (std::string_view rest = bytes; !rest.empty();) {
    const Result<size_t> count = file_->Write(rest);
    if (!count.ok()) {
      failed_bytes_ = bytes.size();
      torn_bytes_ = bytes.size() - rest.size();
      static_cast<void>(RepairTail());  // or before the next write
      return count.status();
    }
    rest.remove_prefix(*count);
  }
  bytes_ += bytes.size();
  return {};
}

Status AofIncrement::WriteSum() {
  if (Status status = Write(sum_.Line()); !status.ok()) return status;
  sum_ = AofSum(bytes_);
  sum_begun_ = true;
  return {};
}

Status AofIncrement::RepairTail() {
  if (failed_bytes_ == 0) return {};
  NoticeOtherWriter();
  // A call that fails may have written bytes too. Beside another server, only the bytes that it has reported are known.
  const Result<uint64_t> size = has_other_writer_ ? file_->Size() : bytes_ + torn_bytes_;
  Status status = size.ok() ? file_->Truncate(*size - std::min(*size, torn_bytes_)) : size.status();
  if (status.ok()) failed_bytes_ = torn_bytes_ = 0;
  return status;
}

}  // namespace tessera::persistence
