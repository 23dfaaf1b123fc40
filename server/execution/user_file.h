// Stores the users across restarts: in their own file (`aclfile`), or as `user` lines of the configuration. Loop
// thread.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "server/threads/file_worker.h"

namespace tessera {

namespace acl {
class Users;
}
namespace config {
class Options;
}
namespace persistence {
class FileSystem;
}

class UserFile {
 public:
  // Loads the users from the configuration, and follows changes of its options.
  UserFile(config::Options& options, persistence::FileSystem& files, acl::Users& users);

  // Returns an error text, or nothing when all went well. Otherwise all is as it was.
  // `stays`: see acl::Users::Replace.
  std::string Load(const std::function<bool(std::string_view name)>& stays = nullptr);
  // The same for other users than the server's.
  std::string Read(acl::Users& users, const std::function<bool(std::string_view name)>& stays = nullptr) const;
  // The job writes the users of this moment, and returns the error reply of ACL SAVE.
  FileWorker::Job PrepareSave() const;
  // Before the configuration is written: puts the users into it that have to be there.
  void UpdateConfiguration();

 private:
  config::Options& options_;
  persistence::FileSystem& files_;
  acl::Users& users_;
};

}  // namespace tessera
