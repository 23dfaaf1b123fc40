#include "server/tools/backup/file_reader.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <utility>

namespace tessera::tools {
namespace {

using persistence::Status;

struct Compression {
  const char* program;
  std::string_view suffix, magic;
};
constexpr Compression kCompressions[] = {{"gzip", ".gz", "\x1f\x8b"},
                                         {"zstd", ".zst", "\x28\xb5\x2f\xfd"},
                                         {"lz4", ".lz4", "\x04\x22\x4d\x18"},
                                         {"xz", ".xz", "\xfd\x37\x7a\x58"}};

}  // namespace

std::string_view UncompressedName(std::string_view name) {
  for (const Compression& compression : kCompressions)
    if (name.ends_with(compression.suffix)) return name.substr(0, name.size() - compression.suffix.size());
  return name;
}

FileReader::~FileReader() {
  StopProgram();
  if (file_ >= 0) close(file_);
}

void FileReader::StopProgram() {
  if (program_ != 0) {
    kill(program_, SIGKILL);
    waitpid(std::exchange(program_, 0), nullptr, 0);
  }
  if (program_output_ >= 0) close(std::exchange(program_output_, -1));
}

Status FileReader::Open() {
  StopProgram();
  if (file_ < 0) file_ = open(path_.c_str(), O_RDONLY | O_CLOEXEC);
  if (file_ < 0) return Status::FromErrno(errno, "open", path_);
  // This also refuses a pipe, which could not be read a second time.
  char head[4] = {};
  if (lseek(file_, 0, SEEK_SET) < 0 || pread(file_, head, sizeof head, 0) < 0)
    return Status::FromErrno(errno, "read", path_);
  for (const Compression& compression : kCompressions)
    if (std::string_view(head, sizeof head).starts_with(compression.magic)) decompressor_ = compression.program;
  return {};
}

Status FileReader::StartProgram(const char* program) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return Status::FromErrno(errno, "decompress", path_);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, file_, STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
  const char* arguments[] = {program, "-dc", nullptr};
  pid_t pid = 0;
  const int error = posix_spawnp(&pid, program, &actions, nullptr, const_cast<char**>(arguments), environ);
  posix_spawn_file_actions_destroy(&actions);
  close(ends[1]);
  program_output_ = ends[0];
  if (error != 0) return Status::FromErrno(error, std::string("run ") + program + " for", path_);
  program_ = pid;
  return {};
}

persistence::Result<size_t> FileReader::Read(std::span<char> out) {
  if (decompressor_ != nullptr && program_output_ < 0)
    if (Status status = StartProgram(decompressor_); !status.ok()) return status;
  size_t filled = 0;
  while (filled < out.size()) {
    const ssize_t count =
        read(program_output_ >= 0 ? program_output_ : file_, out.data() + filled, out.size() - filled);
    if (count < 0) return Status::FromErrno(errno, "read", path_);
    if (count == 0) break;
    filled += static_cast<size_t>(count);
  }
  int outcome = 0;
  if (filled < out.size() && program_ != 0) waitpid(std::exchange(program_, 0), &outcome, 0);
  if (outcome != 0) return Status::Invalid("it cannot be decompressed", path_);
  return filled;
}

}  // namespace tessera::tools
