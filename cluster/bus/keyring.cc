#include "cluster/bus/keyring.h"

#include <algorithm>

#include <fmt/format.h>

namespace tessera::cluster {
namespace {

constexpr size_t kFormerMax = 8;
constexpr std::string_view kFileMark = "tessera-cluster-secret 1";

// The first line of the file ends with the checksum of the other lines.
std::string ChecksumOf(const Secret& secret, std::string_view lines) {
  std::string text = " checksum ";
  for (const char byte : AuthenticationCode(secret, lines)) text += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return text;
}

}  // namespace

void Keyring::Draw(std::mt19937_64& random, Millis unix_ms) {
  *this = {};
  secret_.created_ms = unix_ms;
  for (uint8_t& byte : secret_.key) byte = static_cast<uint8_t>(random());
}

void Keyring::DrawAndKeepOld(std::mt19937_64& random, Millis unix_ms) {
  const std::optional<Secret> kept = holders_.empty() ? SecretBeforeReset() : secret_;
  Draw(random, unix_ms);
  if (!kept) return;
  secret_.created_ms = std::max(secret_.created_ms, kept->created_ms + 1);
  former_.push_back(*kept);
}

// Every other former secret was replaced by an older one.
std::optional<Secret> Keyring::SecretBeforeReset() const {
  if (former_.empty() || !(former_.back() < secret_)) return std::nullopt;
  return former_.back();
}

void Keyring::DropSecretBeforeReset() {
  if (SecretBeforeReset()) former_.pop_back();
}

void Keyring::Adopt(const Secret& older) {
  DropSecretBeforeReset();
  former_.insert(former_.begin(), secret_);
  if (former_.size() > kFormerMax) former_.resize(kFormerMax);
  secret_ = older;
  up_to_date_.clear();
}

bool Keyring::Forget(const NodeId& id) {
  up_to_date_.erase(id);
  offered_.erase(id);
  return RemoveHolder(id);
}

void Keyring::SetUpToDate(const NodeId& id, bool up_to_date) {
  if (up_to_date)
    up_to_date_.insert(id);
  else
    up_to_date_.erase(id);
}

void Keyring::OnOffer(const NodeId& id, const Secret& offered) {
  if (offered != secret_) offered_[id] = offered;
}

std::optional<Secret> Keyring::OlderOfferOf(const NodeId& id) const {
  const auto found = offered_.find(id);
  if (found == offered_.end() || !(found->second < secret_)) return std::nullopt;
  return found->second;
}

std::string Keyring::Text() const {
  std::string text = fmt::format("secret {}\n", secret_.Text());
  for (const Secret& secret : former_) text += fmt::format("former {}\n", secret.Text());
  for (const NodeId& id : holders_) text += fmt::format("holder {}\n", id.view());
  return fmt::format("{}{}\n{}", kFileMark, ChecksumOf(secret_, text), text);
}

bool Keyring::Parse(std::string_view text) {
  std::optional<Secret> secret;
  std::vector<Secret> former;
  std::set<NodeId> holders;
  // Files that earlier releases have stored may have no checksum.
  if (!text.starts_with(kFileMark)) return false;
  text.remove_prefix(kFileMark.size());
  const std::string_view checksum = text.substr(0, text.find('\n'));
  if (checksum.size() == text.size()) return false;
  text.remove_prefix(checksum.size() + 1);
  const std::string_view covered = text;
  while (!text.empty()) {
    const size_t end = text.find('\n');
    if (end == text.npos) return false;  // cut short
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(end + 1);
    const std::string_view value = line.size() > 7 ? line.substr(7) : std::string_view();
    if (line.starts_with("holder ")) {
      if (!NodeId::IsValid(value)) return false;
      holders.insert(NodeId(value));
    } else if (line.starts_with("secret ") || line.starts_with("former ")) {
      const auto parsed = Secret::Parse(value);
      if (!parsed) return false;
      if (line.starts_with("secret "))
        secret = parsed;
      else
        former.push_back(*parsed);
    } else {
      return false;
    }
  }
  if (!secret || (!checksum.empty() && checksum != ChecksumOf(*secret, covered))) return false;
  secret_ = *secret;
  former_ = std::move(former);
  holders_ = std::move(holders);
  return true;
}

}  // namespace tessera::cluster
