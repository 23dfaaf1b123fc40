#include "server/execution/stream.h"

#include <algorithm>

#include "protocol/args.h"
#include "protocol/request_writer.h"
#include "server/base/reused_buffer.h"

namespace tessera {
namespace {

void AppendSelect(int db, std::string* out) { protocol::AppendCommand({"SELECT", std::to_string(db)}, out); }

}  // namespace

void ReplicationStream::AddSink(StreamSink& sink) {
  AddSinkQuietly(sink);
  BeginAnew();
}

void ReplicationStream::AddSinkQuietly(StreamSink& sink) {
  if (std::find(sinks_.begin(), sinks_.end(), &sink) == sinks_.end()) sinks_.push_back(&sink);
}

void ReplicationStream::RemoveSink(StreamSink& sink) { std::erase(sinks_, &sink); }

void ReplicationStream::BeginAnew() {
  if (!following_) {
    selected_db_ = -1;
    data_offset_ = offset_;  // a replica that synchronises now starts here
  }
  HistoryChanged();
  if (on_new_beginning_) on_new_beginning_();
}

void ReplicationStream::HistoryChanged() {
  for (StreamSink* sink : sinks_) sink->OnNewBeginning();
}

void ReplicationStream::Feed(int db, std::span<const std::string_view> command) {
  if (!active()) return;
  if (following_) return FeedFile(db, command);
  if (listener_ != nullptr) [[unlikely]]
    listener_->OnCommand(db, command);
  if (sinks_.empty()) return;
  Select(db);
  protocol::AppendCommand(command, &frame_);
  Emit();
}

void ReplicationStream::Select(int db) {
  if (db == selected_db_) return;
  AppendSelect(db, &frame_);
  select_bytes_ += static_cast<int64_t>(frame_.size());
  selected_db_ = db;
}

void ReplicationStream::FeedFile(int db, std::span<const std::string_view> command) {
  if (listener_ != nullptr && !following_) listener_->OnCommand(db, command);
  if (db != selected_db_) AppendSelect(db, &frame_);
  protocol::AppendCommand(command, &frame_);
  // The stream's next bytes go on in the database that they selected.
  if (db != selected_db_) AppendSelect(std::max(0, selected_db_), &frame_);
  ForEachSink([this](StreamSink& sink) { sink.OnLocal(frame_); });
  position_ += frame_.size();
  Empty(frame_);
}

void ReplicationStream::FeedReplicas(int db, std::span<const std::string_view> command) {
  if (!active() || following_) return;
  if (listener_ != nullptr) listener_->OnCommand(db, command);
  Select(db);
  if (!frame_.empty()) Emit();
  FeedControl(command);
  // A script can keep a write out of the AOF (redis.set_repl). It is a change all the same.
  if (!protocol::EqualsIgnoreCase(command[0], "PUBLISH") && !protocol::EqualsIgnoreCase(command[0], "SPUBLISH"))
    data_offset_ = offset_;
}

void ReplicationStream::FeedControl(std::span<const std::string_view> command) {
  if (!active() || following_) return;
  std::string frame;
  protocol::AppendCommand(command, &frame);
  FeedRaw(frame, Content::kControl);
}

void ReplicationStream::FeedRaw(std::string_view bytes, Content content) {
  offset_ += static_cast<int64_t>(bytes.size());
  if (content == Content::kData) data_offset_ = offset_;
  ForEachSink([&](StreamSink& sink) {
    content == Content::kData ? sink.OnStream(bytes, offset_) : sink.OnControl(bytes, offset_);
  });
  if (content == Content::kData) position_ += bytes.size();
}

void ReplicationStream::FeedLog(std::string_view bytes) {
  data_offset_ = offset_;
  ForEachSink([bytes](StreamSink& sink) { sink.OnLocal(bytes); });
  position_ += bytes.size();
}

void ReplicationStream::FeedMulti(int db) {
  const std::string_view command[] = {"MULTI"};
  Feed(db, command);
}

void ReplicationStream::FeedExec(int db) {
  const std::string_view command[] = {"EXEC"};
  Feed(db, command);
}

void ReplicationStream::Emit() {
  offset_ += static_cast<int64_t>(frame_.size());
  data_offset_ = offset_;
  ForEachSink([this](StreamSink& sink) { sink.OnStream(frame_, offset_); });
  position_ += frame_.size();
  Empty(frame_);
}

}  // namespace tessera
