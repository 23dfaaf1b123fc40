#include "persistence/aof/aof_increment.h"

#include <cassert>
#include <cerrno>
#include <charconv>
#include <utility>

#include "fmt/format.h"

namespace tessera::persistence {
namespace {

constexpr uint64_t kSumEveryBytes = 4096;

}  // namespace

std::optional<uint64_t> ParseAofFollowsLine(std::string_view head) {
  if (!head.starts_with(kAofFollowsMark)) return std::nullopt;
  const std::string_view rest = head.substr(kAofFollowsMark.size());
  uint64_t bytes = 0;
  const auto [stop, error] = std::from_chars(rest.data(), rest.data() + rest.size(), bytes);
  const bool is_complete =
      error == std::errc() && rest.substr(static_cast<size_t>(stop - rest.data())).starts_with("\r\n");
  return is_complete ? std::optional(bytes) : std::nullopt;
}

AofIncrement::AofIncrement(std::unique_ptr<File> file, std::string path, uint64_t bytes)
    : file_(std::move(file)), path_(std::move(path)), bytes_(bytes), sum_(bytes), sum_begun_(bytes == 0) {}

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
  if (sum_.length() >= kSumEveryBytes) Seal();
  return {};
}

void AofIncrement::Seal() {
  // The next append notices a disk that refuses, and the line is tried again then.
  if (!tail_broken_ && !is_sealed()) static_cast<void>(WriteSum());
}

Status AofIncrement::HandOverTo(AofIncrement& next) {
  assert(next.bytes_ == 0);
  Seal();
  if (Status status = RepairTail(); !status.ok()) return status;
  next.first_line_ = fmt::format("{}{}\r\n", kAofFollowsMark, bytes_);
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

Status AofIncrement::Write(std::string_view bytes) {
  Status status = file_->Append(bytes);
  if (status.ok()) {
    bytes_ += bytes.size();
  } else {
    tail_broken_ = true;
    static_cast<void>(RepairTail());  // or before the next write
  }
  return status;
}

Status AofIncrement::WriteSum() {
  if (Status status = Write(sum_.Line()); !status.ok()) return status;
  sum_ = AofSum(bytes_);
  sum_begun_ = true;
  return {};
}

Status AofIncrement::RepairTail() {
  if (!tail_broken_) return {};
  Status status = file_->Truncate(bytes_);
  tail_broken_ = !status.ok();
  return status;
}

}  // namespace tessera::persistence
