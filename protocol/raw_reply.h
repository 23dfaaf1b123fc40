// Reads RESP2 and RESP3 replies without converting them to values, so that their bytes can be passed on unchanged.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/output_buffer.h"

namespace tessera::protocol {

// Finds the end of a reply that arrives in pieces, in linear time. An attribute belongs to the value after it.
class ReplyScanner {
 public:
  static constexpr size_t kIncomplete = 0, kInvalid = SIZE_MAX;

  // `bytes` begins with the reply, and may only grow until the reply is complete. Returns the length of the reply.
  size_t Scan(std::string_view bytes);

 private:
  size_t position_ = 0;  // of the next value; it may lie beyond the bytes that have arrived
  uint64_t missing_ = 1;
};

// These take one complete reply. For a reply of another type they return nothing, or 0.
std::vector<std::string_view> RawElements(std::string_view aggregate);  // of a map: key, value, key, value ...
std::string_view RawText(std::string_view reply);                       // of a string or an error
int64_t RawInteger(std::string_view reply);
inline bool IsRawError(std::string_view reply) { return reply.starts_with('-'); }
inline bool IsRawNull(std::string_view reply) { return reply == "_\r\n" || reply == "$-1\r\n" || reply == "*-1\r\n"; }

inline std::string_view RawNullArray(int version) { return version == 2 ? "*-1\r\n" : "_\r\n"; }
// Moves the first `bytes` of `from` to the end of `to`.
void MoveOutput(OutputBuffer& from, size_t bytes, std::string& to);

}  // namespace tessera::protocol
