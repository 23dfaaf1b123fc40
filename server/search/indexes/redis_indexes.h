// The index definitions in an RDB of Redis, which its search module writes as auxiliary data named ft_index0.
#pragma once

#include <string>

#include "server/store/keyspace.h"
#include "server/values/module_payload.h"

namespace tessera::search {

// See AuxLoader.
std::string LoadRedisIndexes(ModulePayload& payload, int version, store::Keyspace& keyspace);
// The same for the dictionaries of FT.DICTADD.
std::string LoadRedisDictionaries(ModulePayload& payload, int version, store::Keyspace& keyspace);

}  // namespace tessera::search
