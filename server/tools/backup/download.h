// Fetches one node's snapshot into a file, as a replica would, on a thread of its own. It verifies the snapshot as it
// arrives. Destroying it cancels the transfer, and leaves the file to the caller.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <future>
#include <string>

#include "server/tools/backup/rdb_file.h"
#include "server/tools/feed/psync_link.h"

namespace tessera::tools {

class Download {
 public:
  Download(const Connector& connector, const Primary& node, std::string path);
  ~Download() { link_.Interrupt(); }

  // Both return false after the timeout.
  bool WaitForStart(std::chrono::milliseconds timeout) const;
  bool WaitForEnd(std::chrono::milliseconds timeout) const;

  // After the start: an error reply if the node has not taken a snapshot.
  const Reply& start_reply() const { return start_reply_.get(); }
  // At any time.
  const cluster::HashPrefixes& prefixes() const { return prefixes_; }
  uint64_t bytes() const { return bytes_; }
  uint64_t keys() const { return keys_; }
  // After the end.
  const Error& error() const { return error_.get(); }
  const WrittenFile& file() const { return file_; }
  const SlotSet& slots_with_keys() const { return slots_with_keys_; }

 private:
  Error Run();
  Error Receive(std::string_view first_bytes);

  PsyncLink link_;
  const cluster::HashPrefixes prefixes_;
  WrittenFile file_;
  SlotSet slots_with_keys_;
  std::atomic<uint64_t> bytes_ = 0, keys_ = 0;
  std::promise<Reply> started_;
  std::shared_future<Reply> start_reply_ = started_.get_future();
  std::shared_future<Error> error_;  // last, because its destructor waits for the thread
};

}  // namespace tessera::tools
