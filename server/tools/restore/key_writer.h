// Sends the keys of an RDB file to their nodes. A key that exists already is left as it is.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "persistence/rdb/rdb_reader.h"
#include "server/store/entry.h"
#include "server/tools/deployment/router.h"
#include "server/tools/restore/key_encoder.h"

namespace tessera::tools {

class KeyWriter {
 public:
  KeyWriter(const Connector& connector, const std::vector<Primary>& primaries, KeyEncoder::Target encoding);

  // `object` is null for a string.
  Error Write(const persistence::RdbRecord& record, const store::Object* object);
  Error Finish() { return router_.Finish(); }

  uint64_t skipped() const { return skipped_; }  // because they existed
  std::vector<Connection*> connections() const { return router_.connections(); }

 private:
  Error WriteInParts(const persistence::RdbRecord& record, const store::Object* object);
  Error Execute(const persistence::RdbRecord& record, std::string commands, size_t replies);
  bool OnReply(const Router::Request& request, const Reply& reply);

  Router router_;
  KeyEncoder encoder_;
  uint64_t skipped_ = 0;
};

}  // namespace tessera::tools
