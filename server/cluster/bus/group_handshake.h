// The start of every bus link in a failover group. Both ends prove that they know the group's name and password before
// any message passes. The password itself is never sent.
//
//   dialler  -> "TsG1" nonce
//   listener -> "TsG1" nonce
//   dialler  -> proof proof
//   listener -> proof proof
//
// A proof is an HMAC-SHA256 over the sender's side, the group's name and both nonces. There is one for requirepass and
// one for masterauth, and either is enough, so that passwords can be changed on one node at a time. The dialler goes
// first, so a stranger who connects gets nothing to test guesses against.
#pragma once

#include <array>
#include <string>
#include <string_view>

namespace tessera {

class GroupHandshake {
 public:
  enum class Side { kDialler, kListener };
  GroupHandshake(Side side, std::string group, const std::string& password, const std::string& other_password);

  // The dialler's first bytes.
  std::string Greeting() const;

  enum class Result { kIncomplete, kDone, kNoGroup, kWrongProof };
  // Consumes its part of `input`, and appends to `output` what must be sent.
  Result Receive(std::string_view& input, std::string& output);
  // A listener closes the link without a reply if it does not accept the proofs.
  bool has_peers_greeting() const { return !peer_nonce_.empty(); }

 private:
  std::string Proofs(Side of) const;
  bool Accepts(std::string_view proofs) const;

  Side side_;
  std::string group_;
  std::array<std::string, 2> passwords_;
  std::string own_nonce_, peer_nonce_;
};

}  // namespace tessera
