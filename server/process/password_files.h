// Follows the files that have given requirepass and masterauth their values, such as a mounted secret. In a cluster or
// a group, a new password goes to all nodes at once, because each node's file changes at another time. Loop thread.
#pragma once

#include <map>
#include <string>

#include "server/execution/services.h"

namespace tessera {

class PasswordFiles {
 public:
  // `paths` are by option. The options must still have their configured values.
  PasswordFiles(Services& services, std::map<std::string, std::string> paths);

  void Check();

 private:
  using Texts = std::map<std::string, std::string>;
  void Use(const Texts& passwords);

  Services& services_;
  Texts paths_, passwords_;
  Texts seen_;  // at the last check
};

}  // namespace tessera
