// The sources of a copy: which of their keys are copied, and into which databases.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "server/tools/deployment/endpoint.h"

namespace tessera::tools {

struct CopySource {
  CopySource(Side given, Connector prepared) : side(std::move(given)), connector(std::move(prepared)) {}
  CopySource(const CopySource&) = delete;

  std::string Name() const;
  int TargetDatabaseOf(int db) const;
  // The databases within the filter that go there.
  std::vector<int> DatabasesInto(int target_db) const;

  const Side side;
  Connector connector;
  Endpoint endpoint{connector, side.location};
  KeyFilter filter;
  std::map<int, int> database_map;  // other databases keep their numbers
  bool assumes_database_0 = false;  // only the target's URL names a database
};
// Sorted by name, so that their order on the command line does not matter.
using CopySources = std::deque<CopySource>;

// The target's side must have been prepared. Connects to nothing, so its errors are mistakes in the command line.
Error PrepareSources(const Arguments& arguments, CopySources& sources);

// Whether there is one source, whose databases keep their numbers.
bool IsOneToOne(const CopySources& sources);
// Whether the target also gets all of it, and so should have nothing else.
bool IsWholeCopy(const CopySources& sources);
// The keys of the target that the sources may replace.
KeyFilter TargetFilterOf(const CopySources& sources);

}  // namespace tessera::tools
