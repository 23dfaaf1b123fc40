// A guest is a node that has asked to join, and has not proven a password (core/guests.cc). Values only.
#pragma once

#include <string>
#include <vector>

#include "cluster/base/types.h"
#include "cluster/bus/secret.h"

namespace tessera::cluster {

// What a node demands of one that wants to join, and what it can prove itself.
struct Passwords {
  static constexpr size_t kKeysMax = 16;

  bool are_needed = false;
  std::vector<Secret> keys;  // one for each password
};

struct Guest {
  Millis added_ms = 0;
  // Of the last message from it or about it. Empty and 0 if this process has had none.
  Endpoint endpoint = {};
  Millis reported_ms = 0;
  // Of its own last message to this node. Empty and 0 if only a member has reported it.
  std::string source_ip = {};
  Millis heard_ms = 0;
  LinkId link = 0;
};

}  // namespace tessera::cluster
