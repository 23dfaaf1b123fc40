// The subcommands of ACL that change users. Their definitions are with the others in acl.cc.
#pragma once

namespace tessera {

struct CommandContext;

void AclSetuser(CommandContext& ctx);
void AclDeluser(CommandContext& ctx);
void AclLoad(CommandContext& ctx);
void AclSave(CommandContext& ctx);

}  // namespace tessera
