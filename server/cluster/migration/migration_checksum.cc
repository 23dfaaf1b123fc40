#include "server/cluster/migration/migration_checksum.h"

#include <fmt/core.h>

#include "persistence/crc64.h"
#include "protocol/request_writer.h"

namespace tessera {

void MigrationChecksum::AddBytes(std::string_view bytes) { crc_ = persistence::Crc64(crc_, bytes); }

void MigrationChecksum::AddCommand(std::span<const std::string_view> command) {
  std::string framing;
  protocol::AppendNumberLine('*', command.size(), &framing);
  for (const std::string_view argument : command) {
    protocol::AppendNumberLine('$', argument.size(), &framing);
    AddBytes(framing);
    AddBytes(argument);
    framing = "\r\n";
  }
  AddBytes(framing);
}

std::string MigrationChecksum::Text() const { return fmt::format("{:016x}", crc_); }

}  // namespace tessera
