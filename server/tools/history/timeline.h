// The times that a directory of `backup --follow` can restore, and its flushes.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/tools/feed/batch.h"
#include "server/tools/progress.h"

namespace tessera::tools {

class Timeline {
 public:
  // Reads the files without their changes, and warns of damaged ones.
  Error Read(const std::string& directory, Progress& progress);

  // The same, but it reads only one file if that covers the time.
  Error ReadFor(int64_t unix_ms, const std::string& directory, Progress& progress);

  // The newest file that covers the time. Empty if there is none.
  std::string FileFor(int64_t unix_ms) const;
  int64_t last_ms() const;

  std::vector<std::string> DescribeRanges() const;
  std::vector<std::string> DescribeFlushes() const;

 private:
  struct Range {
    int64_t last_ms;
    std::string path;
  };
  struct Flush {
    int64_t before_ms, after_ms;  // the ticks around it; 0 if there is none
    int64_t db;
    SlotSet slots;
  };
  Error ReadFile(const std::string& path);

  std::multimap<int64_t, Range> ranges_;  // by their first times
  std::vector<Flush> flushes_;
};

}  // namespace tessera::tools
