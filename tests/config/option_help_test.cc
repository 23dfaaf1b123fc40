#include "server/config/option_help.h"

#include <gtest/gtest.h>

namespace tessera::config {
namespace {

TEST(OptionHelp, EveryOptionHasADescription) {
  for (const Option& option : AllOptions())
    EXPECT_TRUE(option.description.ends_with('.')) << option.name << " needs .Described(\"A sentence.\")";
}

TEST(OptionHelp, ExactlyTheIgnoredOptionsHaveAReason) {
  for (const Option& option : AllOptions())
    EXPECT_EQ(Changeability(option) == "no effect", !option.reason_ignored.empty()) << option.name;
}

TEST(OptionHelp, SaysWhenAChangeTakesEffect) {
  EXPECT_EQ(Changeability(*FindOption("maxmemory")), "run time");
  EXPECT_EQ(Changeability(*FindOption("crash-log-enabled")), "run time");
  EXPECT_EQ(Changeability(*FindOption("dir")), "run time, protected");
  EXPECT_EQ(Changeability(*FindOption("cluster-enabled")), "startup only");
  EXPECT_EQ(Changeability(*FindOption("jemalloc-bg-thread")), "no effect");
  EXPECT_EQ(Changeability(*FindOption("activerehashing")), "no effect");
}

TEST(OptionHelp, ListsAllButTheHiddenOptions) {
  const std::string help = OptionsHelp();
  for (const Option& option : AllOptions()) {
    const bool listed = help.find("  --" + std::string(option.name) + " <") != std::string::npos;
    EXPECT_EQ(listed, (option.flags & kHidden) == 0) << option.name;
  }
}

}  // namespace
}  // namespace tessera::config
