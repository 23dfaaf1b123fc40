#include "server/cluster/bus/group_handshake.h"

#include <random>
#include <utility>

#include "server/cluster/bus/proof.h"

namespace tessera {
namespace {

constexpr std::string_view kGroupSignature = "TsG1";
constexpr size_t kLinkNonceBytes = 16;

}  // namespace

GroupHandshake::GroupHandshake(Side side, std::string group, const std::string& password,
                               const std::string& other_password)
    : side_(side),
      group_(std::move(group)),
      passwords_{password.empty() ? other_password : password, other_password.empty() ? password : other_password} {
  std::random_device device;
  while (own_nonce_.size() < kLinkNonceBytes) own_nonce_ += static_cast<char>(device());
}

std::string GroupHandshake::Greeting() const { return std::string(kGroupSignature) + own_nonce_; }

std::string GroupHandshake::Proofs(Side of) const {
  const std::string nonces = side_ == Side::kDialler ? own_nonce_ + peer_nonce_ : peer_nonce_ + own_nonce_;
  const std::string text = (of == Side::kDialler ? "D" : "L") + nonces + group_;
  std::string proofs;
  for (const std::string& password : passwords_) {
    const std::string proof = ProofOf(text, password);
    if (proof.empty()) return {};
    proofs += proof;
  }
  return proofs;
}

bool GroupHandshake::Accepts(std::string_view proofs) const {
  const std::string expected = Proofs(side_ == Side::kDialler ? Side::kListener : Side::kDialler);
  bool fits = false;
  for (size_t own = 0; own < expected.size(); own += kProofBytes)
    for (size_t peer = 0; peer < proofs.size(); peer += kProofBytes)
      fits |= IsSameProof(expected.substr(own, kProofBytes), proofs.substr(peer, kProofBytes));
  return fits;
}

GroupHandshake::Result GroupHandshake::Receive(std::string_view& input, std::string& output) {
  if (peer_nonce_.empty()) {
    if (!kGroupSignature.starts_with(input.substr(0, kGroupSignature.size()))) return Result::kNoGroup;
    if (input.size() < kGroupSignature.size() + kLinkNonceBytes) return Result::kIncomplete;
    peer_nonce_ = input.substr(kGroupSignature.size(), kLinkNonceBytes);
    input.remove_prefix(kGroupSignature.size() + kLinkNonceBytes);
    output += side_ == Side::kDialler ? Proofs(side_) : Greeting();
  }
  const size_t length = passwords_.size() * kProofBytes;
  if (input.size() < length) return Result::kIncomplete;
  if (!Accepts(input.substr(0, length))) return Result::kWrongProof;
  input.remove_prefix(length);
  if (side_ == Side::kListener) output += Proofs(side_);
  return Result::kDone;
}

}  // namespace tessera
