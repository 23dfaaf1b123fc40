// Takes a reply as values instead of bytes: what a script gets from a command it calls. A ReplyWriter hands on only
// what its protocol version has (no maps in version 2, say).
#pragma once

#include <cstdint>
#include <string_view>

namespace tessera::protocol {

enum class Aggregate : uint8_t { kArray, kMap, kSet, kPush, kAttribute };

class ReplySink {
 public:
  virtual ~ReplySink() = default;
  virtual void SimpleString(std::string_view text) = 0;
  virtual void Error(std::string_view text) = 0;
  virtual void Integer(int64_t value) = 0;
  virtual void Bulk(std::string_view bytes) = 0;
  virtual void Double(double value) = 0;
  virtual void BigNumber(std::string_view digits) = 0;
  virtual void Bool(bool value) = 0;
  virtual void Verbatim(std::string_view format, std::string_view text) = 0;
  virtual void Null() = 0;

  // `n` values follow, or pairs of values in a map.
  virtual void Begin(Aggregate kind, int64_t n) = 0;
  // Values follow until End, which gives their kind.
  virtual void BeginOpen() = 0;
  virtual void End(Aggregate kind, int64_t n) = 0;
  // The same for an array, with a string in front of it.
  virtual void EndBehind(std::string_view first, int64_t n) = 0;

  // Discards everything that was written.
  virtual void Restart() = 0;
};

}  // namespace tessera::protocol
