#include "server/cluster/migration/migration_checksum.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "persistence/crc64.h"
#include "protocol/number.h"

namespace tessera {

void MigrationChecksum::AddBytes(std::string_view bytes) { crc_ = persistence::Crc64(crc_, bytes); }

[[gnu::flatten]] void MigrationChecksum::AddCommand(std::span<const std::string_view> command) {
  const auto add_line = [this](char mark, size_t number) {
    std::array<char, 1 + protocol::kMaxIntegerChars + 2> line = {mark};
    char* const digits = line.data() + 1;
    AddBytes({line.data(), std::copy_n("\r\n", 2, digits + protocol::WriteUint64(number, digits))});
  };
  add_line('*', command.size());
  for (const std::string_view argument : command) {
    add_line('$', argument.size());
    AddBytes(argument);
    AddBytes("\r\n");
  }
}

std::string MigrationChecksum::Text() const { return fmt::format("{:016x}", crc_); }

}  // namespace tessera
