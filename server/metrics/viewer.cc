#include "server/metrics/viewer.h"

#include <algorithm>

#include "server/acl/selector.h"
#include "server/acl/users.h"
#include "server/execution/services.h"
#include "server/rows/command_table.h"

namespace tessera {

Viewer::Viewer(const Services& services, std::shared_ptr<const acl::User> user) : user_(std::move(user)) {
  const auto may_run = [&](std::string_view command, std::string_view subcommand) {
    const std::string_view argv[] = {command, subcommand};
    const CommandRow* row = services.commands.Find(argv).row;
    return row != nullptr && (user_->unlimited() || services.users.Judge(*user_, *row, argv, 0).allowed());
  };
  sees_clients_ = may_run("client", "list");
  sees_slow_log_ = may_run("slowlog", "get");
  sees_activity_ = may_run("latency", "report");
  measures_memory_ = may_run("memory", "prefixes");
}

bool Viewer::SeesKey(int db, std::string_view key) const { return user_ != nullptr && user_->ReadsKey(db, key); }

bool Viewer::SeesEveryKey() const {
  if (user_ == nullptr) return false;
  return user_->unlimited() || std::ranges::any_of(user_->selectors(), [](const acl::Selector& selector) {
           return selector.ReadsEveryKey() && selector.DatabasesText().empty();
         });
}

}  // namespace tessera
