// What the last run knew about its data files, and the rule by which a start chooses among them. It has no I/O.
//
// The record names files by their contents, so it says nothing about a file that another program has written. A start
// that learns nothing from it does what Redis does. docs/internals/formats.md has the format.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tessera {

// It changes when a file is written, replaced or copied, and stays when the file gets another owner or name.
struct FileStamp {
  uint64_t inode = 0;
  int64_t modified_ns = 0;
  bool operator==(const FileStamp&) const = default;
};

struct DataFile {
  std::string id;  // see persistence/rdb/rdb_id.h; empty if there is no file
  FileStamp stamp;
  int64_t changed_ns = 0;      // when it or its attributes last changed
  int64_t reserved_bytes = 0;  // beyond its end
  bool exists() const { return !id.empty(); }
  // `cp -p` of an earlier copy keeps the stamp, as a chown does. But it frees the space that a save has reserved
  // beyond the file's end.
  bool WasWrittenSince(const DataFile& earlier) const {
    return stamp != earlier.stamp || (changed_ns != earlier.changed_ns && reserved_bytes != earlier.reserved_bytes);
  }
  bool operator==(const DataFile&) const = default;
};

struct DataRecord {
  struct Run {
    int64_t started_s = 0;
    bool has_stopped = false;
  };
  // How the AOF relates to the files of `rdbs`.
  enum class Aof : uint8_t {
    kUnknown,
    kCurrent,  // the last run was writing it
    kLeft,     // it is newer, but the last run went on without it
    kCopy,     // BGREWRITEAOF has written it while appendonly was off
  };

  static DataRecord Parse(std::string_view text);
  std::string Format() const;

  FileStamp self;  // of the record's own file; if that has another, the whole directory was copied
  Aof aof = Aof::kUnknown;
  DataFile aof_base;                     // the first file of the AOF that this record describes
  std::vector<DataFile> rdbs;            // the run's own RDB file, and while it saves, also the next one
  std::string sent_rdb;                  // the ID of the last snapshot that a replica or a tool has received
  std::string replica_rdb;               // the ID of a file that a replica has saved while another server wrote the AOF
  std::string outdated_aof;              // the digest of an AOF whose data went into a later RDB file
  std::string stopped_aof, stopped_rdb;  // the digest and the ID of the files at the last clean stop
  std::vector<Run> runs;
};

// The data directory at the start.
struct FoundFiles {
  enum class Source : uint8_t { kRdb, kAof };

  Source Choose(bool appendonly, bool has_save_points) const;
  bool IsSame(const DataFile& found, const DataFile& recorded) const {
    return found.id == recorded.id && (is_copy || !found.WasWrittenSince(recorded));
  }
  // Whether the RDB file is as the last run has left it. That run may have left none.
  bool IsRdbKnown() const;
  // Whether the other file is known to have all the data of this one.
  bool IsRdbInAof() const;
  bool IsAofInRdb() const { return IsAofOutdated() && IsRdbKnown(); }
  // Whether a server that has loaded the AOF may replace the RDB file.
  bool IsRdbDispensable() const { return IsRdbInAof() || (rdb.exists() && rdb.id == record.replica_rdb); }
  // Whether someone has put the RDB file there to return to it. `log` is the last file of its crash log.
  bool IsRdbPutBack(const DataFile& log) const;
  // Whether the RDB file is meant to fill a server whose AOF holds no data.
  bool IsRdbForEmptyServer(bool is_aof_unused) const;

  DataRecord record;
  bool is_copy = true;  // the files may have been copied, so their stamps and times say nothing
  DataFile rdb;
  std::string aof;  // a digest of its names and sizes; empty if there is none
  int64_t aof_changed_ns = 0;

 private:
  bool IsAofOutdated() const { return rdb.exists() && aof == record.outdated_aof; }
  bool IsRdbRecorded() const;
};

}  // namespace tessera
