// `tessera-cluster status`: prints what the status page shows.
#pragma once

#include "server/status/survey.h"
#include "server/tools/deployment/connection.h"

namespace tessera::tools {

// Requests the reports of all members that `first` lists. Returns an error reply if it cannot list them.
Reply TakeSurvey(const Connector& connector, Connection& first, status::Survey& survey);

// Returns the exit code: 0, or 1 if there is a problem, or 3 if the given node does not reply.
int RunStatus(const Arguments& arguments, const Connector& connector);

}  // namespace tessera::tools
