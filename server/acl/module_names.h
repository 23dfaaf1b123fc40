// Commands and categories of the modules that come with Redis 8 and Valkey's bundle. ACL files of those servers name
// them. If Tessera lacks one, the rule is accepted, kept in the user's text, and has no effect.
#pragma once

#include <string_view>

namespace tessera::acl {

// Names are in lower case.
bool IsModuleCommand(std::string_view name);
bool IsModuleCategory(std::string_view name);

}  // namespace tessera::acl
