// The extensions behind the gossip of a ping, pong or meet. Private to message*.cc.
#pragma once

#include "cluster/bus/message.h"
#include "cluster/bus/message_fields.h"

namespace tessera::cluster {

void WriteExtensions(FieldWriter& w, const Extensions& e);
size_t CountExtensions(const Extensions& e);
// One of them; what is wrong with it is the message's error.
void ReadExtension(FieldReader& message, Extensions& e);

}  // namespace tessera::cluster
