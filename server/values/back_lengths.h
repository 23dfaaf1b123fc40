// Chooses the back-lengths (persistence/rdb/listpack.h) that the reader of a snapshot or a payload understands. Streams
// are the only values that this server writes as listpacks.
#pragma once

#include <optional>
#include <string_view>

#include "persistence/rdb/listpack.h"
#include "server/store/entry.h"

namespace tessera {

namespace config {
struct Config;
}

// For a reader that is not known.
persistence::BackLengths ConfiguredBackLengths(const config::Config& config);
persistence::BackLengths BackLengthsOfValkey(std::string_view version);

// The fields of a server's INFO. Those that it lacks are empty.
struct ServerVersions {
  std::string_view redis, valkey, tessera;
};
std::optional<persistence::BackLengths> BackLengthsOf(const ServerVersions& server);
std::optional<persistence::BackLengths> BackLengthsByInfo(std::string_view info);

// Whether the choice changes the payload of this value. `object` is null for a string. It reads all of a stream.
bool DependsOnBackLengths(const store::Object* object);

}  // namespace tessera
