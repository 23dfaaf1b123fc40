#include "server/frontend/request_reader.h"

#include <algorithm>
#include <utility>

namespace tessera {
namespace {

// Of the rest of a large argument, this much is read at once.
constexpr size_t kLargeReadMax = 256 << 10;
// There is room for so much of it before it comes, then for as much as has come: an announcement alone takes no more.
constexpr size_t kAheadMax = 64 << 20;
// Read together with the end of an argument. Otherwise options such as "EX 60" would cost a read and a larger buffer.
constexpr size_t kAfterArgumentBytes = 256;

// How long the buffer becomes whose `kept` bytes await `missing` more. The steps end just where a single large argument
// does; of many of them there is room for a quarter more, or each would cost a copy of all that came before.
size_t GrownCapacity(size_t kept, size_t missing) {
  size_t more = missing;
  while (more > std::max(kept, kAheadMax)) more = (more + 1) / 2;
  return kept + std::max(more, kept / 4);
}

}  // namespace

void ReadBuffers::ReleaseSpare() {
  constexpr size_t kWordsKept = 256;  // room for the words of a command
  for (auto& words : batch)
    if (words.capacity() > kWordsKept) std::vector<std::string_view>().swap(words);  // assigning {} keeps the room
}

size_t RequestReader::BytesExpected() const {
  return awaits_argument() ? parser_.needed_hint() + kAfterArgumentBytes : 0;
}

std::span<char> RequestReader::Room(std::span<char> shared, size_t most, InputBlock& spare) {
  kept_ = rest_.size();
  size_t room = std::min(shared.size(), most);
  if (kept_ == 0) {
    into_ = shared.data();
    return {into_, room};
  }
  const size_t missing = BytesExpected();
  if (missing != 0 && kept_ + missing > room) room = std::min(missing, kLargeReadMax);
  if (rest_.capacity() - kept_ < room) rest_.Reserve(GrownCapacity(kept_, std::max(room, missing)), spare);
  return rest_.Unused().first(room);
}

std::string_view RequestReader::Arrived(size_t bytes) {
  if (kept_ == 0) return {into_, bytes};
  rest_.Commit(bytes);
  return Waiting();
}

void RequestReader::Executed(std::string_view bytes, size_t used, InputBlock& spare) {
  if (!rest_.empty()) {
    done_ += used;
    if (done_ <= rest_.size() / 2) return;  // what is left is not moved each time
    rest_.Consume(std::exchange(done_, 0), spare);
    return;
  }
  bytes.remove_prefix(used);
  if (bytes.empty()) return;
  const size_t missing = BytesExpected();
  rest_.Reserve(missing != 0 ? GrownCapacity(bytes.size(), missing) : bytes.size(), spare);
  std::copy(bytes.begin(), bytes.end(), rest_.Unused().data());
  rest_.Commit(bytes.size());
}

[[gnu::flatten]] void RequestReader::ParseAhead(std::string_view bytes, size_t from, size_t most, ReadBuffers& room) {
  using Status = protocol::ParseResult::Status;
  room.begin = from;
  room.count = 0;
  room.fetched = ReadBuffers::Fetched::kNothing;
  room.keys[0] = {};
  room.starved = false;
  room.error_text.clear();
  size_t parsed = from;
  while (room.count < most && parsed < bytes.size()) {
    const bool is_inline = bytes[parsed] != '*';
    const auto result = parser_.Parse(bytes.substr(parsed), room.batch[room.count]);
    if (result.status == Status::kNeedMore) {
      room.starved = true;
      return;
    }
    if (result.status == Status::kError) {
      room.error_text = result.error;
      return;
    }
    parsed += result.consumed;
    if (result.status == Status::kEmpty) {
      // Belongs to the command before it: what is kept later must begin where the parser's half-read command does.
      (room.count == 0 ? room.begin : room.ends[room.count - 1]) = parsed;
      continue;
    }
    room.ends[room.count++] = parsed;
    if (is_inline && parser_.holds_words()) return;  // the next Parse call would overwrite them
  }
}

void RequestReader::Clear() {
  rest_ = {};
  done_ = 0;
}

}  // namespace tessera
