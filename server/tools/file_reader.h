// Reads a file from its beginning. A file that was compressed as a whole, as by gzip, is read through that program.
#pragma once

#include <sys/types.h>

#include <span>
#include <string>
#include <string_view>

#include "persistence/result.h"

namespace tessera::tools {

// Without the suffix of a compression program.
std::string_view UncompressedName(std::string_view name);

class FileReader {
 public:
  explicit FileReader(std::string path) : path_(std::move(path)) {}
  ~FileReader();
  FileReader(const FileReader&) = delete;

  persistence::Status Open();
  // Fills `out`, except at the end of the file.
  persistence::Result<size_t> Read(std::span<char> out);

 private:
  persistence::Status StartProgram(const char* program);

  const std::string path_;
  int fd_ = -1;  // the file, or the program's output
  pid_t program_ = 0;
};

}  // namespace tessera::tools
