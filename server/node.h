// A server as a process: its parts (parts.h), the sockets of its clients, signals, what happens in each turn of the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

namespace tessera {

namespace config {
class Options;
}
class DataFiles;

class Node {
 public:
  // `options` holds the configuration as started with. Both must outlive the node.
  Node(config::Options& options, DataFiles& files);
  ~Node();

  struct StartHooks {
    // Called before the node listens, with whether clients need no password. Returns the reason not to start, if any.
    std::function<std::string(bool open)> check;
    // Called once the node's addresses and files are its own.
    std::function<void()> listening;
    // Called when the dataset is loaded.
    std::function<void()> loaded;
  };

  // Listens, loads, serves until shutdown; returns the process's exit code. What prevents the start is logged.
  // `password_files` has a path for each option that follows its file.
  int Run(const StartHooks& hooks, const std::map<std::string, std::string>& password_files);
  // Ends the process without freeing the memory, which would take seconds for millions of keys. It waits for the small
  // files and the log, but not for a disk that hangs.
  [[noreturn]] void Exit(int code);

 private:
  struct Shell;  // the parts, with sockets and signals
  DataFiles& files_;
  std::unique_ptr<Shell> shell_;
};

}  // namespace tessera
