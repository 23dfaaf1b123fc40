// The one propagation stream: every change as a framed RESP command, in order, counted in bytes from the start of a
// replication history. The AOF, the backlog and the replicas are fed from it. Loop thread.
// Source: the replication protocol (PSYNC2): a history is named by a 40-digit replication id and continued by offset.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tessera {

// The number of bytes of changes since the process started. Unlike the replication offset it never goes back, and it
// includes local changes.
using StreamPosition = uint64_t;

class StreamSink {
 public:
  virtual ~StreamSink() = default;
  // `bytes` are whole commands that end at `offset`.
  virtual void OnStream(std::string_view bytes, int64_t offset) = 0;
  // The same for commands that change no data (PING, REPLCONF GETACK): part of the history, but not worth logging.
  virtual void OnControl(std::string_view /*bytes*/, int64_t /*offset*/) {}
  // Changes a replica makes by itself (writable replicas, dropped slots): worth logging, but no part of the history.
  virtual void OnLocal(std::string_view /*bytes*/) {}
  // See BeginAnew and HistoryChanged.
  virtual void OnNewBeginning() {}
};

// Receives each change as a command, so that it can forward a selection. It does not receive a primary's commands.
class CommandListener {
 public:
  virtual ~CommandListener() = default;
  virtual void OnCommand(int db, std::span<const std::string_view> command) = 0;
};

class ReplicationStream {
 public:
  // Without consumers the stream costs nothing, and its offset does not advance.
  bool active() const { return !sinks_.empty() || listener_ != nullptr; }
  void SetListener(CommandListener* listener) { listener_ = listener; }  // null: none
  void AddSink(StreamSink& sink);
  // Without a new beginning, which would add commands to the stream.
  void AddSinkQuietly(StreamSink& sink);
  // Also from within a call to that sink.
  void RemoveSink(StreamSink& sink);

  // While we follow a primary, the history is its bytes alone, and the selected database is the one they selected.
  void set_following(bool following) { following_ = following; }
  bool following() const { return following_; }

  // A SELECT goes ahead when the database differs from the last one in the stream.
  void Feed(int db, std::span<const std::string_view> command);
  void FeedControl(std::span<const std::string_view> command);
  // Part of the history, but not worth logging; or logged, but no part of the history.
  void FeedReplicas(int db, std::span<const std::string_view> command);
  void FeedFile(int db, std::span<const std::string_view> command);
  // Bytes from our own primary, passed on unchanged.
  enum class Content : uint8_t { kData, kControl };
  void FeedRaw(std::string_view bytes, Content content);
  // The part of those commands that the AOF gets. The whole was forwarded as kControl.
  void FeedLog(std::string_view bytes);
  void FeedMulti(int db);  // MULTI and EXEC around several commands
  void FeedExec(int db);
  // A new replica or a new AOF file starts here. The next Feed selects its database again, and state that a snapshot
  // does not hold is announced again.
  void BeginAnew();
  void OnNewBeginning(std::function<void()> say_again) { on_new_beginning_ = std::move(say_again); }
  // The replication id has changed, or the offset has moved without commands.
  void HistoryChanged();
  int selected_db() const { return selected_db_; }
  void set_selected_db(int db) { selected_db_ = db; }

  int64_t offset() const { return offset_; }
  StreamPosition position() const { return position_; }
  void SkipPosition() { ++position_; }  // for a change that has no bytes in the stream
  // Grows like the offset, but not by the SELECTs that the stream adds.
  int64_t command_bytes() const { return offset_ - select_bytes_; }
  void set_offset(int64_t offset) { offset_ = data_offset_ = offset; }
  // Moves the offset, in either direction, over bytes that change no data.
  void SkipTo(int64_t offset) { offset_ = offset; }
  // Where the last change ends, or the last snapshot was taken. PINGs and messages do not move it, so a node whose
  // data offset is greater has more data.
  int64_t data_offset() const { return data_offset_; }

 private:
  void Select(int db);
  void Emit();

  template <typename Call>
  void ForEachSink(Call call) {
    for (size_t i = 0; i < sinks_.size();) {
      StreamSink* const sink = sinks_[i];
      call(*sink);
      if (i < sinks_.size() && sinks_[i] == sink) ++i;
    }
  }

  std::vector<StreamSink*> sinks_;
  CommandListener* listener_ = nullptr;
  std::function<void()> on_new_beginning_;
  std::string frame_;
  bool following_ = false;
  int64_t offset_ = 0;
  StreamPosition position_ = 0;
  int64_t select_bytes_ = 0;
  int64_t data_offset_ = 0;
  int selected_db_ = -1;
};

}  // namespace tessera
