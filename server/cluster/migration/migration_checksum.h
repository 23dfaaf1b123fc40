// The checksum of an atomic slot migration between two Tessera nodes. The source adds the bytes that it sends, and the
// target adds the commands that it has parsed. The sums differ if anything was lost, changed or framed wrongly.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace tessera {

class MigrationChecksum {
 public:
  void AddBytes(std::string_view bytes);
  void AddCommand(std::span<const std::string_view> command);
  std::string Text() const;

 private:
  uint64_t crc_ = 0;
};

}  // namespace tessera
