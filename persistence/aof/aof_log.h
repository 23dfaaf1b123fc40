// The append-only log: the files of the directory `appenddirname` and the order in which they change, so that a crash
// at any point leaves a manifest whose files hold everything that was synced.
//
// At the start   Open reads the manifest, and takes over a single-file AOF of Redis < 7. The server loads what
//                recovery.h lists. StartAppending then returns the file for new commands (aof_increment.h).
// A rewrite      StartRewrite adds an empty increment. At one moment, the server switches to it and begins a snapshot
//                for the new base. Once it has synced the previous increment, it calls EndPreviousIncrement.
//                FinishRewrite puts the base in force, and DeleteHistory removes what it has replaced. After
//                AbortRewrite, the old base and all increments stay in force.
//
// Every file is loaded starting in database 0, so the commands after StartAppending and after a switch must begin with
// SELECT.
//
// All calls block, and one thread at a time may make them. None of them touches an increment that is in use, so another
// thread can go on appending.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "persistence/aof/aof_increment.h"
#include "persistence/aof/aof_manifest.h"
#include "persistence/files/file_system.h"

namespace tessera::persistence {

struct AofPaths {
  std::string data_directory = ".";                 // dir
  std::string append_directory = "appendonlydir";   // appenddirname
  std::string append_file_name = "appendonly.aof";  // appendfilename

  std::string Directory() const;                  // of the parts
  std::string Part(std::string_view name) const;  // a file in it
  std::string Manifest() const;
  std::string UnfinishedBase() const;
  std::string SingleFile() const;  // where Redis < 7 kept its AOF
};

// Reads the manifest; an empty one when there is none. A base that a crash kept from being moved into the directory
// during the take-over of a single-file AOF is reported by `single_file_pending`.
Result<AofManifest> ReadAofManifest(FileSystem& file_system, const AofPaths& paths, bool* single_file_pending);

// Opens the last increment of an AOF that another process maintains. It creates and changes no file.
Result<AofIncrement> OpenLastIncrement(FileSystem& file_system, const AofPaths& paths);

class AofLog {
 public:
  // Reads the directory; a missing one is not an error. Writes only to take over a single-file AOF and to clean up what
  // a crash left. `file_system` must outlive the log. With `may_have_writer`, such files may be those of another
  // process's rewrite, and stay.
  static Result<AofLog> Open(FileSystem& file_system, AofPaths paths, bool may_have_writer = false);

  const AofManifest& manifest() const { return manifest_; }
  bool empty() const { return manifest_.empty(); }     // nothing to load
  uint64_t base_bytes() const { return base_bytes_; }  // auto-aof-rewrite-percentage compares total_bytes with this
  uint64_t increment_bytes() const { return increment_bytes_; }  // of all of them, as of Open or StartAppending

  // Opens the last increment for appending. A log without any part gets its first base, `base`, which must be an image
  // or the commands of the data set as it is now (also when that is empty); otherwise `base` is ignored.
  Result<AofIncrement> StartAppending(std::string_view base, AofBaseFormat format);
  // Found at Open: the process before ended while detached, or after a rewrite that was to end that failed. What it
  // appended then is lost, and the files are older. So says every start until one goes on appending.
  bool died_detached() const { return died_detached_; }

  enum class Appending {
    // The old files do not continue into the new increment. It is "detached": the manifest names neither it nor the
    // base before FinishRewrite, and until then nothing of it survives a crash.
    kNo,
    kToEmptyIncrement,  // that serves as the new one, so failing rewrites do not pile up files
    kYes,
  };
  struct Rewrite {
    std::shared_ptr<File> base;
    std::optional<AofIncrement> increment;  // none with kToEmptyIncrement
  };
  Result<Rewrite> StartRewrite(Appending appending);
  bool rewriting() const { return rewrite_file_ != nullptr; }
  // The increment before the last one is complete with this size, and synced. A shorter file is damage from now on.
  void EndPreviousIncrement(uint64_t bytes);
  // Syncs the base file and puts it in force. On failure the rewrite is aborted.
  Status FinishRewrite(AofBaseFormat format);
  // The same with an RDB file that exists already, after StartRewrite(Appending::kNo). `file` is the open `path`, which
  // is moved. On failure it is removed. Code EXDEV means that it is on another file system.
  Status FinishRewriteWith(std::unique_ptr<File> file, const std::string& path);
  void AbortRewrite();
  // Removes the files that a rewrite has replaced. What cannot be deleted is tried again by the next call.
  void DeleteHistory();

 private:
  // Whether the manifest on disk is the new one. kUnsure: it is now, but perhaps not after a power cut.
  enum class Stored { kYes, kNo, kUnsure };

  AofLog(FileSystem& file_system, AofPaths paths) : file_system_(&file_system), paths_(std::move(paths)) {}

  Status TakeOverSingleFile();
  Status FinishActivation();
  Status FollowOtherRewrite(Appending* appending);
  Status CheckNoStrayIncrement();
  void DeleteLeftovers();
  Status MeasureParts();
  Status MakeDirectory();
  Stored StoreManifest(const AofManifest& manifest, Status* status);
  Result<AofPart> NewBase(AofBaseFormat format);
  Result<AofPart> NewIncrement();
  Result<AofIncrement> CreateDetachedIncrement();
  Result<AofIncrement> AddIncrement();
  Status SyncIncrements();
  std::string DetachedIncrementPath() const;

  FileSystem* file_system_;
  AofPaths paths_;
  AofManifest manifest_;
  uint64_t base_bytes_ = 0, increment_bytes_ = 0;
  std::shared_ptr<File> rewrite_file_;
  bool detached_ = false;  // rewriting, and the increment is not in the manifest yet
  bool died_detached_ = false;
};

}  // namespace tessera::persistence
