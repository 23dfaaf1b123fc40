// Safety invariants of the cluster core. They are checked in every build: a node that breaks one could elect or serve
// beside another, so it must stop. Only a bug may break one. Validate messages and files before they get this far.
#pragma once

#include <cstdio>
#include <cstdlib>

namespace tessera::cluster {

[[noreturn, gnu::cold]] inline void InvariantFailed(const char* condition, const char* file, int line) {
  std::fprintf(stderr, "%s:%d: cluster invariant violated: %s\n", file, line, condition);
  std::abort();
}

}  // namespace tessera::cluster

#define CLUSTER_INVARIANT(condition) \
  ((condition) ? static_cast<void>(0) : ::tessera::cluster::InvariantFailed(#condition, __FILE__, __LINE__))
