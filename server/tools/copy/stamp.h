// A position as the target stores it. The run and the serial number make it unique.
//
//   SOURCE[,SOURCE...][~IDS...][+WRITES+DELETIONS]/FILTER/RUN/SERIAL/POSITION[|POSITION...]
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/tools/copy/sources.h"

namespace tessera::tools {

// Of a copy with a filter. They show a cut-over whether the source's writes concern the copied keys.
struct ChangeCounts {
  void Add(std::string_view changes);

  int64_t writes = 0;
  int64_t deletions = 0;  // an expiry or an eviction looks the same
};

struct Stamp {
  static Stamp Decode(std::string_view text);  // empty if it is malformed
  std::string Encode() const;
  // Has the names of the sources, and of their filters and database mappings.
  static Stamp For(const CopySources& sources);
  static std::string NameOf(const Location& source);

  bool HasSource(const Location& location) const { return source.find(NameOf(location)) != source.npos; }
  // Whether another deployment now answers at the address of one of the sources.
  bool IsOfReplaced(const CopySources& sources) const;
  // One for each source.
  std::vector<std::string> SplitPosition() const;
  static std::string JoinPositions(const std::vector<std::string>& positions);

  std::string source = {}, filter = {};
  int64_t run = 0;  // a later run takes over from an earlier one
  uint64_t serial = 0;
  std::string position = {};
  std::optional<ChangeCounts> counts = {};
  std::string ids = {};  // for each source, a tilde and the digests of some of its lasting IDs
};

// The source in the stamps of `restore --until`.
inline constexpr const char* kRestoreSource = "restore";

}  // namespace tessera::tools
