// The store's view of values on disk. server/memory/tiering/ implements the disk, and decides which values go there.
//
// The entry of such a value holds the IDs of its records (compressed_values.h). A record never changes, and exists
// while anything holds it. So RENAME, COPY, SWAPDB and snapshots share records without reading them. Loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/store/entry.h"

namespace tessera::store {

using RecordId = uint32_t;

inline constexpr std::string_view kDamagedValueError = "IOERR The value is damaged on the disk of tiering-dir";
inline constexpr std::string_view kValueDiskFailsError = "IOERR Cannot read from tiering-dir";
inline constexpr std::string_view kValueDiskHangsError = "IOERR The disk of tiering-dir does not respond";

// All readers of a record share this. It holds the record.
struct RecordRead {
  bool is_pending = true;
  std::string_view error;   // one of the constants above
  std::vector<char> bytes;  // it has its size from the start
};

// Reads for clients never wait behind bulk reads.
enum class ReadPriority : uint8_t { kClient, kBulk };

class ValueDisk {
 public:
  virtual ~ValueDisk() = default;
  virtual void Hold(RecordId id) = 0;
  // The ID stays valid until the end of the command.
  virtual void Release(RecordId id) = 0;
  // An entry of the keyspace holds (1) or releases (-1) the record.
  virtual void CountEntry(RecordId id, int change) = 0;
  virtual std::shared_ptr<RecordRead> Read(RecordId id, ReadPriority priority) = 0;
  // Starts a read whose result is kept until its first use, or for about a second. It does nothing if too many results
  // are kept. Returns true if the read has ended.
  virtual bool ReadAhead(RecordId id) = 0;
  virtual void OnUsed(RecordRead& read) = 0;
  // Blocks the loop until the read has ended, or the disk hangs.
  virtual void Await(RecordRead& read) = 0;
  virtual bool reads_hang() const = 0;
};

// Holds the records of a value, whatever becomes of its key, and reads them.
class DiskValue {
 public:
  explicit DiskValue(EntryRef entry);
  DiskValue(DiskValue&&) = default;
  ~DiskValue();

  // See ValueDisk::ReadAhead.
  static bool ReadAhead(EntryRef entry);
  void StartReading(ReadPriority priority);
  // Whether the entry has these records. It must be on disk.
  bool IsValueOf(EntryRef entry) const;

  // ---- after StartReading
  bool is_pending() const;  // false while the disk hangs
  void Await();
  // ---- when it is no longer pending
  std::string_view error() const;
  std::string Bytes() const;

 private:
  struct Piece {
    RecordId id;
    std::shared_ptr<RecordRead> read;
  };
  ValueDisk* disk_;
  std::vector<Piece> pieces_;
};

// Calls `visit` with each ID in the frame of a value on disk.
template <typename Visit>
void ForEachRecord(std::string_view frame, Visit visit) {
  for (RecordId id = 0; !frame.empty(); frame.remove_prefix(sizeof id)) {
    memcpy(&id, frame.data(), sizeof id);
    visit(id);
  }
}

}  // namespace tessera::store
