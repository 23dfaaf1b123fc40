#include "protocol/raw_reply.h"

#include <algorithm>
#include <utility>

#include "protocol/number.h"

namespace tessera::protocol {

size_t ReplyScanner::Scan(std::string_view bytes) {
  constexpr int64_t kLengthMax = int64_t{1} << 40;
  while (missing_ != 0) {
    const size_t line_end = bytes.find('\n', position_);
    if (line_end == std::string_view::npos) return kIncomplete;
    if (line_end < position_ + 2 || missing_ > kLengthMax) return kInvalid;
    const char type = bytes[position_];
    const std::string_view line = bytes.substr(position_ + 1, line_end - position_ - 2);
    position_ = line_end + 1;
    --missing_;
    if (type == '+' || type == ':' || type == '-' || type == '_' || type == ',' || type == '#' || type == '(') continue;
    const int64_t number = ParseInt64(line).value_or(-2);
    if (number < -1 || number > kLengthMax) return kInvalid;
    const auto length = static_cast<uint64_t>(std::max<int64_t>(number, 0));
    if (type == '$' || type == '=' || type == '!')
      position_ += number < 0 ? 0 : length + 2;
    else if (type == '*' || type == '~' || type == '>')
      missing_ += length;
    else if (type == '%' || type == '|')
      missing_ += 2 * length + (type == '|' ? 1 : 0);
    else
      return kInvalid;
  }
  if (position_ > bytes.size()) return kIncomplete;
  missing_ = 1;
  return std::exchange(position_, 0);
}

std::vector<std::string_view> RawElements(std::string_view aggregate) {
  std::vector<std::string_view> elements;
  if (aggregate.substr(0, 1).find_first_of("*~>%") != 0) return elements;
  aggregate.remove_prefix(aggregate.find('\n') + 1);
  for (ReplyScanner scanner;;) {
    const size_t length = scanner.Scan(aggregate);
    if (length == ReplyScanner::kIncomplete || length == ReplyScanner::kInvalid) return elements;
    elements.push_back(aggregate.substr(0, length));
    aggregate.remove_prefix(length);
  }
}

std::string_view RawText(std::string_view reply) {
  constexpr size_t kFormatBytes = 4;  // "txt:"
  size_t begin = reply.size();
  if (reply.starts_with('+') || reply.starts_with('-')) begin = 1;
  if (reply.starts_with('$')) begin = reply.find('\n') + 1;
  if (reply.starts_with('=')) begin = reply.find('\n') + 1 + kFormatBytes;
  return begin + 2 > reply.size() ? std::string_view() : reply.substr(begin, reply.size() - begin - 2);
}

int64_t RawInteger(std::string_view reply) {
  return reply.starts_with(':') ? ParseInt64(reply.substr(1, reply.size() - 3)).value_or(0) : 0;
}

void MoveOutput(OutputBuffer& from, size_t bytes, std::string& to) {
  for (iovec piece = {}; bytes != 0 && from.Peek(&piece, 1) == 1;) {
    const size_t size = std::min(bytes, piece.iov_len);
    to.append(static_cast<const char*>(piece.iov_base), size);
    from.Consume(size);
    bytes -= size;
  }
}

}  // namespace tessera::protocol
