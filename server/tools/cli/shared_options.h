// The options that several commands have, and the steps that turn them into a connection.
#pragma once

#include "server/tools/cli/definition.h"
#include "server/tools/deployment/connection.h"

namespace tessera::tools {

OptionDefinition JsonOption(Arguments& arguments);
OptionDefinition DryRunOption(Arguments& arguments);
OptionDefinition TimeoutOption(ConnectionOptions& connection);
OptionList FilterOptions(KeyFilter& filter);
// For the commands that follow a source.
OptionList FeedOptions(Arguments& arguments);

// The URL has the given option names. The others are -h and -p.
OptionList NodeNameOptions(std::string url_names, NodeName& name, std::string help);
// Their names begin with the connection's prefix.
OptionList LoginOptions(ConnectionOptions& connection);
// All options of a command that works with one deployment.
OptionList NodeOptions(Arguments& arguments);

// Adds --data and --server, unlisted. They select the nodes of `up`, and the program that conf/cluster runs.
OptionList WithCommonOptions(OptionList options, Arguments& arguments);

// Completes `side` from the name and the environment, and reads the certificates.
Error PrepareSide(const NodeName& name, Side& side, Connector& connector, bool may_be_own_server = true);
// The same for `arguments.node`. Without a name, it takes a node that `up` or `run` has started.
Exit PrepareNode(Arguments& arguments, Connector& connector);
// The port of the cluster that `run` has started here. It is 0 if there is none, or if nodes of `up` are running.
int SupervisedPort(const LocalArguments& local);
// Moves the operand that names the node into `arguments.name`. Beside paths, that is a URL with its scheme, or
// a final HOST:PORT.
enum class OtherOperands : uint8_t { kNone, kPaths };
Error TakeNodeOperand(Arguments& arguments, OtherOperands others);

}  // namespace tessera::tools
