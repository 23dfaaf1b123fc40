// A compiled path in either of Redis's languages: JSONPath, which begins with `$`, or the legacy form `.a.b`.
// The syntax is RFC 9535 with Redis's additions; docs/guides/json.md describes it. A path never changes, so any thread
// may use it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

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

  // Appends the matches in Redis's order. Returns false if that takes more than PathBudget.
  bool Select(View root, std::vector<View>& matches) const;
  // The same with the caller's budget, which is reduced. `locations` may be null.
  bool Select(View root, std::vector<View>& matches, Locations* locations, uint64_t& budget) const;

  // For a singular path that is not the root. The label is empty if the path ends with an index.
  std::string_view last_label() const { return query_.segments.back().selectors[0].label; }
  std::optional<View> SelectParent(View root, Locations& location) const;

 private:
  Query query_;
  bool legacy_ = false;
};

}  // namespace tessera::json
