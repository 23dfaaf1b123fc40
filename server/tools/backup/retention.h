// The rules by which a series keeps its backups. A backup stays if any rule keeps it.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tessera::tools {

struct Retention {
  // Without any rule, the place is the backup itself.
  bool is_series() const { return last > 0 || daily > 0 || weekly > 0 || monthly > 0; }
  // Those of the older backups that no rule keeps once there is the new one. Both lists have the oldest first. Each
  // path ends with a time as in BackupTimeOf.
  std::vector<std::string> Surplus(const std::vector<std::string>& older, std::string_view new_backup) const;

  int last = 0;
  // Each keeps the newest backup of so many periods, in UTC. Periods without a backup do not count.
  int daily = 0, weekly = 0, monthly = 0;
};

}  // namespace tessera::tools
