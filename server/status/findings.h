// The trouble that clients have or may soon have, each with its evidence and remedy. The rules are in rules/, and
// docs/reference/findings.md lists them.
#pragma once

#include <string>
#include <vector>

#include "server/status/survey.h"

namespace tessera::status {

struct Finding {
  std::string kind, text, remedy;
  bool is_problem = false;  // many clients are not served now
};

// At most one of each kind, which names the worst node.
std::vector<Finding> FindCauses(const Survey& survey);

}  // namespace tessera::status
