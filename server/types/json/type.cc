#include "server/types/json/type.h"

#include "server/types/json/commands.h"
#include "server/types/json/load.h"
#include "server/types/json/missing_paths.h"
#include "server/types/json/request.h"

namespace tessera::json {
namespace {

constexpr std::string_view kModuleFiles[] = {"rejson.so", "librejson.so", "libjson.so"};

}  // namespace

const TypeDescriptor kType = {
    .name = "ReJSON-RL",
    .module = {.name = "ReJSON", .version = 80800, .files = kModuleFiles},
    .version = 3,
    .oldest_version = 0,
    .newest_version = 4,
    .load = Load,
    .feature = {.capability = "tessera-json",
                .name = "JSON documents",
                .servers = "Redis 8 or Tessera",
                .needs_redis_module = true},
    .acl_category = "json",
    .commands = Commands(),
    .options = {&kCreatePathsOption, 1},
    .start = [](Services& services) -> std::unique_ptr<TypeState> {
      auto state = std::make_unique<State>();
      state->creates_paths = config::OptionText(services.config, kCreatePathsOption) == "yes";
      return state;
    },
};

}  // namespace tessera::json
