#include "cluster/start.h"

#include <utility>

namespace tessera::cluster {

Error OpenCore(Options options, uint64_t seed, Millis now, std::string_view text, std::unique_ptr<Core>& core) {
  std::string error;
  core = text.empty() ? std::make_unique<Core>(std::move(options), seed, now)
                      : Core::Load(std::move(options), seed, now, text, &error);
  return error;
}

std::string AddressToCheck(const Core& core) {
  return core.options().announced.ip.empty() ? core.me().endpoint.ip : std::string();
}

void FinishStart(const Core& core, const StartSteps& steps) {
  if (core.options().in_group())
    steps.report_replication();  // a group chooses its first primary by the keys that the members hold
  else if (IsPrimary(core.me()))
    steps.drop_imports();
  steps.report_keys();
  steps.tick();
}

}  // namespace tessera::cluster
