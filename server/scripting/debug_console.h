// The client at the other end of a debugging session: lines for it to show, and the words it sends. All calls wait for
// it, and the thread does nothing else meanwhile. A signal that ends the server ends the waiting as if the client had
// gone. Signals come while it waits only, so that none is missed.
#pragma once

#include <csignal>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp_parser.h"
#include "server/net/byte_stream.h"

namespace tessera::scripting {

class DebugConsole {
 public:
  // `socket` is only polled. All bytes go through `stream`, which may encrypt them.
  DebugConsole(int socket, ByteStream& stream);
  ~DebugConsole() { Leave(); }
  DebugConsole(const DebugConsole&) = delete;
  // Nobody will listen again.
  void Leave();

  // Adds a line to the answer that Send completes.
  void Say(std::string line);
  // An array of all lines since the last one. False: the client has gone.
  bool Send();
  bool SendBytes(std::string_view bytes);

  bool HasGone() const;

  enum class Heard { kCommand, kNonsense, kNothing };  // kNothing: the client has gone
  Heard Listen();
  // The received arguments, valid until the next Listen.
  std::span<const std::string_view> words() const { return words_; }

 private:
  bool WaitFor(short event) const;  // false: in vain

  const int socket_;
  ByteStream& stream_;
  sigset_t signals_{};  // blocked before
  std::vector<std::string> lines_;
  size_t lines_bytes_ = 0;
  protocol::RequestParser parser_;
  std::string input_;
  size_t used_ = 0;  // of input_, by the command under way
  std::vector<std::string_view> words_;
};

}  // namespace tessera::scripting
