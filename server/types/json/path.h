// A compiled path in either of Redis's languages: JSONPath, which begins with `$`, or the legacy form `.a.b`.
// The syntax is RFC 9535 with Redis's additions; docs/guides/json.md describes it. A path never changes, so any thread
// may use it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/byte_budget.h"
#include "server/types/json/document.h"
#include "server/types/json/path_syntax.h"

namespace tessera::json {

class Path {
 public:
  // A primary has accepted its paths already, and other servers are less strict than the RFC about spelling.
  enum class Spelling : uint8_t { kStrict, kLenient, kValkey };
  // On failure, `error` is the text of the error reply.
  static std::optional<Path> Compile(std::string_view text, std::string& error, Spelling spelling = Spelling::kStrict);

  bool legacy() const { return legacy_; }
  bool is_root() const { return query_.segments.empty(); }
  // Only names and indexes, so at most one value matches.
  bool singular() const { return query_.singular(); }

  // Whether a filter has a regular expression. The matches then depend on the version of RE2.
  bool has_patterns() const { return has_patterns_; }
  // The longest start of a valid path that has only names and indexes, as a JSONPath. Every match lies within its
  // value.
  static std::string StemOf(std::string_view text);

  // Appends the matches in Redis's order, and reduces `work` (see PathBudget). Returns false if that or `memory` is
  // used up. `locations` may be null.
  bool Select(View root, std::vector<View>& matches, Locations* locations, uint64_t& work, ByteBudget& memory) const;

  // For a singular path that is not the root. The label is empty if the path ends with an index.
  std::string_view last_label() const { return query_.segments.back().selectors[0].label; }
  std::optional<View> SelectParent(View root, Locations& location) const;

 private:
  Query query_;
  bool legacy_ = false, has_patterns_ = false;
};

}  // namespace tessera::json
