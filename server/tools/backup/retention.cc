#include "server/tools/backup/retention.h"

#include <chrono>
#include <set>

#include "cluster/base/text.h"

namespace tessera::tools {
namespace {

struct BackupPeriods {
  int64_t day, week, month;
};

BackupPeriods PeriodsOfBackup(std::string_view path) {
  const std::string_view time = path.substr(path.rfind('/') + 1);
  int year = 0, month = 0, day = 0;
  cluster::ParseNumber(time.substr(0, 4), year);
  cluster::ParseNumber(time.substr(5, 2), month);
  cluster::ParseNumber(time.substr(8, 2), day);
  const int64_t days = std::chrono::sys_days(std::chrono::year(year) / month / day).time_since_epoch().count();
  constexpr int kEpochAfterMondayDays = 3;
  return {.day = days, .week = (days + kEpochAfterMondayDays) / 7, .month = int64_t{year} * 12 + month};
}

}  // namespace

std::vector<std::string> Retention::Surplus(const std::vector<std::string>& older, std::string_view new_backup) const {
  const BackupPeriods now = PeriodsOfBackup(new_backup);
  std::set<int64_t> days = {now.day}, weeks = {now.week}, months = {now.month};
  const auto is_newest_of = [](int64_t period, std::set<int64_t>& seen, int limit) {
    return std::ssize(seen) < limit && seen.insert(period).second;
  };
  std::vector<std::string> surplus;
  int count = 1;
  for (size_t i = older.size(); i-- > 0;) {
    const BackupPeriods periods = PeriodsOfBackup(older[i]);
    bool stays = ++count <= last;
    stays |= is_newest_of(periods.day, days, daily);
    stays |= is_newest_of(periods.week, weeks, weekly);
    stays |= is_newest_of(periods.month, months, monthly);
    if (!stays) surplus.push_back(older[i]);
  }
  return {surplus.rbegin(), surplus.rend()};
}

}  // namespace tessera::tools
