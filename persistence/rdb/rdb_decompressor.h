// Decompresses an RDB file that Valkey 9.2 wrote with `rdbcompression lz4` or `zstd`:
//
//   file = "VCS" version:1 codec:byte reserved:0 kind:1 frame      one standard LZ4 or Zstandard frame around the RDB
//
// The frame's own magic number selects the library. Its checksums replace the CRC64 of the RDB, which is zero.
// Memory: the input that was fed but not read yet, one output chunk, and the codec's window (at most 128 MiB).
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "persistence/rdb/rdb_cursor.h"

namespace tessera::persistence {

inline constexpr std::string_view kCompressedRdbMagic = "VCS";

class RdbDecompressor {
 public:
  class Codec;

  RdbDecompressor();
  ~RdbDecompressor();
  RdbDecompressor(const RdbDecompressor&) = delete;
  RdbDecompressor& operator=(const RdbDecompressor&) = delete;

  // The next bytes of the file, starting with its first.
  void Feed(std::string_view bytes);
  // Appends at most one chunk to `out`. kOk: it appended bytes or reached the end of the frame. Not after finished().
  RdbGot Read(std::string* out);

  bool finished() const { return finished_; }
  const std::string& error() const { return error_; }       // after kBad
  uint64_t offset() const { return dropped_ + position_; }  // in the file: bytes consumed
  std::string_view Rest() const { return std::string_view(input_).substr(position_); }

 private:
  RdbGot ReadEnvelope();

  std::unique_ptr<Codec> codec_;  // null before the envelope was read
  std::string input_, chunk_, error_;
  size_t position_ = 0;   // in input_
  uint64_t dropped_ = 0;  // bytes that preceded input_
  bool finished_ = false;
};

}  // namespace tessera::persistence
