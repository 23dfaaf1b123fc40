// The checks before a copy, and what they find out. They change nothing on either side.
#pragma once

#include "server/tools/copy/copy.h"
#include "server/tools/copy/target.h"
#include "server/tools/deployment/inventory.h"

namespace tessera::tools {

struct CopyPlan {
  struct Source {
    std::string description;
    bool scans = false;
    bool may_scan = false;  // if it turns out to refuse PSYNC
    bool is_tessera = false;
    cluster::HashPrefixes prefixes = {};
    NameList libraries = {};
  };

  std::vector<Source> sources;
  bool resumes = false;  // the target has an unfinished copy of these sources
  bool is_target_empty = false;
  bool has_shared_databases = false;
};

// Opens the target.
Error PlanCopy(CopyJob& job, CopyTarget& target, CopyPlan& plan);
Error CheckAllowsScan(CopySource& source, bool needs_events);

}  // namespace tessera::tools
