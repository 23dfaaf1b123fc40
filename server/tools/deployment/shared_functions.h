// A cluster or a group puts its shared function libraries back whenever a primary restarts or fails over. That would
// undo a restore or a copy, so the tools end the sharing before they write.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/tools/deployment/primaries.h"
#include "server/tools/progress.h"

namespace tessera::tools {

class SharedFunctions {
 public:
  SharedFunctions(const Connector& connector, Progress& progress) : connector_(connector), progress_(progress) {}

  // Without `is_chosen`, it unshares all libraries, also the deleted ones. The nodes keep their code.
  Error Unshare(const Primaries& target, const std::function<bool(const std::string& name)>& is_chosen = {});
  // If there were shared libraries, shares those that the target has now. Spares and new nodes then get them too.
  void ShareAgain(const Primaries& target);

 private:
  std::unique_ptr<Connection> ConnectTo(const Primary& node) const;

  const Connector& connector_;
  Progress& progress_;
  bool has_unshared_ = false;
};

}  // namespace tessera::tools
