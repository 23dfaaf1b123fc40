#include "server/tools/supervisor/node_client.h"

#include <fmt/format.h>
#include <openssl/ssl.h>

#include <filesystem>

#include "server/config/supervision.h"

namespace tessera::tools::supervisor {

Error NodeClient::Call(int number, std::initializer_list<std::string_view> command, Reply* reply) {
  if (!connections_.contains(number)) {
    if (Error error = Connect(number)) return error;
    // Another server may have taken the port while the node was starting.
    Connection& node = connections_.at(number);
    const Reply id = node.Call({"CLUSTER", "MYID"});
    if (!id.IsError() && directory_.ReadNodeFile(number, kClusterConfigFile).find(id.text) == std::string::npos)
      node.Fail("another server answers on its port");
  }
  Reply received = connections_.at(number).Call(command);
  if (received.IsError()) {
    connections_.erase(number);
    return fmt::format("{}: {}", NameOfNode(number), Connection::Reason(received));
  }
  if (reply != nullptr) *reply = std::move(received);
  return {};
}

// Presents the same certificate as the nodes do. Connector cannot read a key that has a passphrase.
Error NodeClient::PrepareTls(Connector& connector) const {
  connector.options.tls = connector.options.insecure = true;  // the peer is a child of this process
  if (Error error = connector.Prepare()) return error;
  const config::Config& config = setup_.config;
  const bool is_separate = !config.tls_client_cert_file.empty();
  const std::filesystem::path base = config.dir;
  const auto certificate = base / (is_separate ? config.tls_client_cert_file : config.tls_cert_file);
  const auto key = base / (is_separate ? config.tls_client_key_file : config.tls_key_file);
  const std::string& passphrase = is_separate ? config.tls_client_key_file_pass : config.tls_key_file_pass;
  SSL_CTX* context = connector.tls.get();
  SSL_CTX_set_default_passwd_cb_userdata(context, const_cast<char*>(passphrase.c_str()));
  if (SSL_CTX_use_certificate_chain_file(context, certificate.c_str()) == 1 &&
      SSL_CTX_use_PrivateKey_file(context, key.c_str(), SSL_FILETYPE_PEM) == 1)
    return {};
  return fmt::format("cannot load {} or its key: {}", certificate.string(), TakeTlsError());
}

Error NodeClient::Connect(int number) {
  constexpr int kCallTimeoutS = 2;
  const Address address = {kLoopback, static_cast<uint16_t>(setup_.PortOf(number))};
  Connector connector;
  if (setup_.uses_tls())
    if (Error error = PrepareTls(connector)) return error;
  connector.options.user = config::kSupervisorUser;
  connector.options.password = config::SupervisorPassword();
  connections_.try_emplace(number, connector, address, kCallTimeoutS);
  return {};
}

}  // namespace tessera::tools::supervisor
