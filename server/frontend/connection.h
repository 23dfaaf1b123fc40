// One client's socket: bytes in, commands through the dispatcher, replies out. Owns the client's session.
//
// Reading: a readable socket is read once per turn (byte_stream.h) and its bytes are cut into commands
// (request_reader.h). Their keys are prefetched, then they are executed in order. Writing: replies gather in the
// session's output and leave at the end of the turn, about kBytesPerTurn per client, and not before the reply gate
// lets them.
//
// When several clients are ready, they are read and parsed first (read_ahead.h). When they are many, threads read or
// write (Send) for several connections at once, while the loop's thread does nothing else (net/io_threads.h).
#pragma once

#include <sys/uio.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "server/clients/session.h"
#include "server/frontend/request_reader.h"
#include "server/net/byte_stream.h"
#include "server/net/event_loop.h"

namespace tessera {

class Frontend;

// What a connection sends in one turn.
struct Sending {
  static constexpr int kPartsMax = 64;
  size_t sendable = 0, budget = 0;  // bytes that may still leave
  iovec parts[kPartsMax];
  int count = 0;     // of the parts; none: nothing to send
  size_t total = 0;  // bytes in them
  ssize_t sent = 0;  // as writev(2) says it
  int error = 0;
};

class Connection final : public SessionLink,
                         public EventLoop::SocketWatcher,
                         public std::enable_shared_from_this<Connection> {
 public:
  Connection(Frontend& frontend, uint64_t id, int fd, std::shared_ptr<ByteStream> stream);

  // Takes over the socket; false when the system has no room for it, and the socket stays the caller's.
  bool Start();
  Session& session() { return session_; }

  // Before a socket is heard it may be read on any thread. False: not this one, or not now.
  bool BeginReadAhead(ReadBuffers& room, std::span<char> buffer);
  void ReadAhead();  // any thread

  // End of turn.
  void Flush();
  // Its steps. False when there is nothing to send, which any thread may do.
  bool BeginFlush(Sending& sending);
  void Send(Sending& sending);  // any thread
  void EndFlush(Sending& sending);
  bool closed() const { return closed_; }
  // Enforces client-output-buffer-limit; called by the frontend after turns and by cron.
  void CheckOutputLimit(int64_t now_ms);

  void OutputPending() override;
  void CloseAfterReply() override;
  void CloseNow(std::string_view reason) override;
  void Resume() override;
  bool OutputFull() override;
  Figures figures() const override;
  ByteStream* stream() override { return stream_.get(); }

 private:
  friend class Frontend;
  void OnReady(bool readable, bool writable) override;
  // Says what the socket is watched for, from what the connection can do next.
  void Watch();
  void OnReadable();
  void ReadOn();
  void OnEndOfInput();
  // After something may have been executed: closes what is over its limits, ends what has ended.
  void GoOn();
  size_t BytesPerRead();
  void Read(ReadBuffers& room);
  void Parse(ReadBuffers& room, size_t from);
  // Executes what the room's bytes hold, as far as that may be, and keeps the rest.
  void Process(ReadBuffers& room);
  void ProcessWaiting();
  // Returns how many bytes were used up.
  size_t Execute(ReadBuffers& room);
  bool MayProcess();
  // How many bytes of output may leave now.
  size_t Sendable();
  bool Gather(Sending& sending);  // what is sent next, if anything
  bool Sent(Sending& sending);    // whether the socket takes more

  Frontend& frontend_;
  Session session_;
  std::shared_ptr<ByteStream> stream_;
  PlainStream* plain_ = nullptr;  // the same if it is one, so that its system calls are made without a function's
  RequestReader reader_;
  ReadBuffers* read_ahead_ = nullptr;  // has what the socket said, until it is heard
  bool socket_full_ = false, closed_ = false, in_flush_list_ = false, resume_posted_ = false;
  bool read_posted_ = false;
  bool in_gated_list_ = false;
  bool close_after_reply_ = false;
  bool output_full_ = false;   // something was left out: only the end is left
  bool reads_slowly_ = false;  // see kOutputPause
  bool input_ended_ = false;   // the client sends no more, but what it has sent is not all executed yet

  uint64_t sent_ = 0;  // bytes of output that left, since the connection's start
  struct GateMark {
    uint64_t position;  // bytes of output from here on ...
    uint64_t synced;    // ... wait until the log is synced up to here
    bool wrote;         // this client changed something since the mark before
  };
  std::deque<GateMark> gate_;
  uint64_t gated_to_ = 0;      // output position up to which marks were set
  int64_t gated_written_ = 0;  // the session's written_offset then
  int64_t soft_limit_since_ms_ = 0;
  uint64_t clients_took_us_ = 0;  // of a node that sends slots: the frontend's figure at its last read
};

}  // namespace tessera
