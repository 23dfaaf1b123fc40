// Holds a cluster state that is newer than nodes.conf, until nodes.conf has been replaced in the background.
//
// Replacing nodes.conf takes two syncs, and a resharding changes the state several times per slot. A journal record
// overwrites an existing file instead. It needs no sync to survive a crash of the process, and one sync to survive a
// power loss.
//
// Each of three files holds one record. A write never touches the newest record or the newest synced one.
//
//   file   = "beyond" SP base SP base [SP sequence SP synced SP length SP crc] LF state *byte
//   base   = 16 hex digits: identifies the nodes.conf in place, or the one being written. The record is obsolete
//            with any other nodes.conf.
//   synced = "0" / "1"
//   length = of the state
//   crc    = 16 hex digits: CRC-64 of the line up to here, continued over the state
//
// Earlier versions wrote only the first file, without the optional fields. One thread at a time may use it.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "persistence/files/file_system.h"
#include "server/cluster/files/nodes_file.h"

namespace tessera {

class NodesJournal {
 public:
  // `path` is that of nodes.conf.
  NodesJournal(persistence::FileSystem& files, const std::string& path) : files_(files), path_(path) {}

  // Returns the newest state that continues the nodes.conf with these sums, or an empty string.
  std::string Read(const NodesSums& nodes);
  // After a failure, the earlier records are still valid.
  persistence::Status Write(const std::array<NodesSums, 2>& bases, std::string_view state, bool sync);
  // Removes the files. nodes.conf must be durable and at least as new as every record.
  void Clear();
  bool empty() const;
  // Whether Read might return a record for the nodes.conf with these sums.
  bool HasRecordFor(const NodesSums& nodes) const;

 private:
  struct File {
    bool exists = false;
    bool name_synced = false;
    // Of its record.
    uint64_t sequence = 0;
    std::array<uint64_t, 2> bases = {};
  };
  static constexpr size_t kFiles = 3, kNoFile = kFiles;

  std::string PathOf(size_t file) const;

  persistence::FileSystem& files_;
  const std::string& path_;
  std::array<File, kFiles> states_;
  size_t newest_ = kNoFile, newest_synced_ = kNoFile;
  uint64_t sequence_ = 0;  // the highest in any file
};

}  // namespace tessera
