// Cuts one client's bytes into commands. They are read into a buffer that all connections share; what is not executed
// yet moves to a buffer of the client's own, so that idle clients need none.
//
//   Room() --bytes arrive--> Arrived() --> ParseAhead(), again and again --> Executed()
#pragma once

#include <sys/types.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp_parser.h"
#include "server/frontend/input_buffer.h"
#include "server/store/keyspace.h"

namespace tessera {

// Commands parsed ahead of execution, so that their keys' cache lines are on their way.
inline constexpr size_t kCommandsAhead = 64;
// The most that is read of a socket at once, but for the rest of a large argument.
inline constexpr size_t kBytesPerRead = 64 << 10;

// What reading takes: shared by all connections, and used within one turn.
struct ReadBuffers {
  // Gives back what long commands have taken.
  void ReleaseSpare();

  // Commands parsed ahead, reused.
  std::vector<std::vector<std::string_view>> batch = std::vector<std::vector<std::string_view>>(kCommandsAhead);
  std::vector<store::KeyRef> keys = std::vector<store::KeyRef>(kCommandsAhead);               // of those
  enum class Fetched : uint8_t { kNothing, kBuckets, kEntries } fetched = Fetched::kNothing;  // see prefetch.h

  std::span<char> into;    // where the socket's bytes go
  ssize_t got = 0;         // how many came, as recv(2) says it
  int error = 0;           // and why none did
  std::string_view bytes;  // all that is to be executed now
  bool parsed = false;     // its first commands are in the batch already

  size_t begin = 0;                              // of the first of them, behind what needs no execution
  size_t count = 0;                              // how many they are
  std::array<size_t, kCommandsAhead> ends = {};  // where each of them ends
  bool starved = false;                          // what follows is not complete
  std::string error_text;                        // what follows is no request
};

class RequestReader {
 public:
  // Where the next bytes go. They may be too few for a large argument, of which more are asked for later.
  std::span<char> Room(std::span<char> shared, size_t most, InputBlock& spare);
  // So many bytes went there. All that is to be executed now; good until Executed().
  std::string_view Arrived(size_t bytes);
  // The same when nothing has arrived.
  std::string_view Waiting() const { return rest_.view().substr(done_); }
  // The first `used` of those bytes are done with; the others are kept.
  void Executed(std::string_view bytes, size_t used, InputBlock& spare);
  // Whether the last command stops in the middle of an argument.
  bool awaits_argument() const { return parser_.needed_hint() != 0; }

  // Parses up to `most` commands from `bytes[from]` on.
  void ParseAhead(std::string_view bytes, size_t from, size_t most, ReadBuffers& room);
  protocol::RequestParser::Limits& limits() { return parser_.limits(); }
  // Some commands that were parsed are not executed now: they will be parsed again.
  void StepBack() { parser_.Reset(); }

  void Clear();  // whatever waits is not executed
  size_t waiting() const { return rest_.size() - done_; }
  size_t capacity() const { return rest_.capacity(); }
  size_t spare() const { return rest_.capacity() - rest_.size(); }

 private:
  size_t BytesExpected() const;

  protocol::RequestParser parser_;
  InputBuffer rest_;      // bytes not yet executed, from a command's first byte on ...
  size_t done_ = 0;       // ... which stands here
  size_t kept_ = 0;       // bytes of `rest_` before the room that was given
  char* into_ = nullptr;  // the room in the shared buffer, if nothing was kept
};

}  // namespace tessera
