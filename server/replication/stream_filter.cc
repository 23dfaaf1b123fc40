#include "server/replication/stream_filter.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>

#include "protocol/args.h"
#include "server/replication/filler.h"

namespace tessera {
namespace {

constexpr std::array<std::string_view, 2> kOfProducers = {"XIDMPRECORD", "XCFGSET"};
constexpr std::string_view kOfSlotMigrations = "CLUSTER\r\n$9\r\nSYNCSLOTS";
constexpr std::string_view kOfSlotMarks = "CLUSTER\r\n$7\r\nSETSLOT";
constexpr size_t kLongestName = kOfSlotMigrations.size();

// Whether `text` begins with one of the names.
bool IsUnknown(UnknownWords unknown, std::string_view text) {
  const auto begins = [text](std::string_view name) {
    return protocol::EqualsIgnoreCase(text.substr(0, name.size()), name);
  };
  return (unknown.producers && std::ranges::any_of(kOfProducers, begins)) ||
         (unknown.slot_migrations && begins(kOfSlotMigrations)) || (unknown.slot_marks && begins(kOfSlotMarks)) ||
         (unknown.imports_with_keys && begins(kOfSlotMigrations) && text.ends_with(kSyncSlotsWithKeys)) ||
         (unknown.search && (begins("FT.") || begins("_FT.")) && !begins("FT.SUG"));  // suggestions are keys
}

// The number behind `kind` at `at`, which moves behind its line.
std::optional<size_t> ReadNumber(std::string_view bytes, size_t& at, char kind) {
  if (at >= bytes.size() || bytes[at] != kind) return std::nullopt;
  const size_t end = bytes.find("\r\n", at);
  if (end == std::string_view::npos) return std::nullopt;
  size_t number = 0;
  const auto [rest, error] = std::from_chars(bytes.data() + at + 1, bytes.data() + end, number);
  if (error != std::errc() || rest != bytes.data() + end) return std::nullopt;
  at = end + 2;
  return number;
}

// A command's length and name; nothing when it is not whole.
struct Frame {
  size_t length = 0;
  std::string_view name;  // and the bytes behind it, which hold a subcommand
};
std::optional<Frame> ReadFrame(std::string_view bytes) {
  Frame frame;
  size_t at = 0;
  const auto words = ReadNumber(bytes, at, '*');
  if (!words) return std::nullopt;
  for (size_t word = 0; word < *words; ++word) {
    const auto length = ReadNumber(bytes, at, '$');
    if (!length || *length > bytes.size() || at + *length + 2 > bytes.size()) return std::nullopt;
    if (word == 0) frame.name = bytes.substr(at, kLongestName);
    at += *length + 2;
  }
  frame.length = at;
  return frame;
}

constexpr size_t kShortest = 23;  // FT.DROP ""; the others are longer

void AppendFillers(std::string& out, size_t length) {
  constexpr size_t kShortestPair = 34;
  while (!AppendFiller(out, length)) {
    // Replicas skip an empty line.
    const std::string_view part = length < kShortestPair ? "\n" : kShortestFiller;
    out.append(part);
    length -= part.size();
  }
}

}  // namespace

bool MaySpeakOf(UnknownWords unknown, std::string_view stream) {
  // Every name has a length line before it: cheaper to search than to read all commands.
  for (size_t at = stream.find("\r\n"); at != std::string_view::npos; at = stream.find("\r\n", at + 2)) {
    if (IsUnknown(unknown, stream.substr(at + 2, kLongestName))) return true;
  }
  return false;
}

std::string Without(UnknownWords unknown, std::string_view stream) {
  std::string out;
  out.reserve(stream.size());
  while (!stream.empty()) {
    if (stream[0] == '\r' || stream[0] == '\n') {
      out.push_back(stream[0]);
      stream.remove_prefix(1);
      continue;
    }
    const std::optional<Frame> frame = ReadFrame(stream);
    if (!frame) break;
    if (IsUnknown(unknown, frame->name) && frame->length >= kShortest) {
      AppendFillers(out, frame->length);
    } else {
      out.append(stream.substr(0, frame->length));
    }
    stream.remove_prefix(frame->length);
  }
  return out.append(stream);
}

}  // namespace tessera
