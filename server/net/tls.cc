#include "server/net/tls.h"

#include <fmt/format.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <memory>
#include <utility>
#include <vector>

#include "protocol/ascii.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr int kRequired = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;

int VerifyClients(config::TlsAuthClients wanted) {
  switch (wanted) {
    case config::TlsAuthClients::kNo:
      return SSL_VERIFY_NONE;
    case config::TlsAuthClients::kOptional:
      return SSL_VERIFY_PEER;
    case config::TlsAuthClients::kYes:
      break;
  }
  return kRequired;
}

std::string StampOfFiles(const config::Config& config) {
  std::vector<std::string> paths = AuthorityFiles(config);
  paths.insert(paths.end(),
               {config.tls_cert_file, config.tls_key_file, config.tls_client_cert_file, config.tls_client_key_file,
                config.tls_dh_params_file, config.tls_alt_cert_file, config.tls_alt_key_file});
  std::string stamp;
  for (const std::string& path : paths) {
    struct stat file{};
    if (path.empty() || stat(path.c_str(), &file) != 0) continue;
    stamp += fmt::format("{}:{}:{}:{}.{} ", file.st_dev, file.st_ino, file.st_size, file.st_mtim.tv_sec,
                         file.st_mtim.tv_nsec);
  }
  return stamp;
}

}  // namespace

bool Tls::Wanted(const config::Config& config) {
  return config.tls_port != 0 || config.tls_replication || config.tls_cluster || config.tls_cluster_mixed ||
         config.metrics_tls;
}

Error Tls::Prepare() { return loaded_.answers != nullptr || !Wanted(config_) ? Error() : Configure(); }

void Tls::Forget() {
  loaded_ = {};
  ++changes_;
}

Error Tls::Load(const config::Config& config, Loaded& loaded) {
  loaded.stamp = StampOfFiles(config);  // before the files are read: what changes meanwhile is noticed
  TlsContextResult answers = MakeTlsContext(config, TlsSide::kAnswers);
  if (answers.error) return answers.error;
  TlsContextResult calls = MakeTlsContext(config, TlsSide::kCalls);
  if (calls.error) return calls.error;
  loaded.answers = std::move(answers.context);
  loaded.calls = std::move(calls.context);
  loaded.certificates = {
      .server = OwnCertificate(loaded.answers),
      .client = config.tls_client_cert_file.empty() ? CertificateFacts() : OwnCertificate(loaded.calls),
      .authority = FirstToExpire(AuthorityFiles(config))};
  return {};
}

Error Tls::Configure() {
  Loaded loaded;
  if (Error error = Load(config_, loaded)) return error;
  loaded_ = std::move(loaded);
  ++changes_;
  return {};
}

std::optional<Tls::Reload> Tls::PrepareReload() {
  if (loaded_.answers == nullptr || !Wanted(config_)) return std::nullopt;
  const auto loaded = std::make_shared<Loaded>();
  const auto read = [loaded, config = config_, stamp = loaded_.stamp] {
    return StampOfFiles(config) == stamp ? Error() : Load(config, *loaded);
  };
  const auto finish = [this, loaded, changes = changes_](const Error& error) {
    if (changes != changes_) return;
    if (error) {
      // A key and its certificate may be replaced one after the other: the next change is tried again.
      log::Warning("The TLS files have changed, but cannot be used; keeping the previous ones: {}", error.text());
      loaded_.stamp = loaded->stamp;
    } else if (loaded->answers != nullptr) {
      loaded_ = std::move(*loaded);
      log::Notice("The TLS files have changed: new connections get the certificate with serial number {}",
                  loaded_.certificates.server.serial);
    }
  };
  return Reload{read, finish};
}

TlsSession Tls::NewSession(const TlsContext& context, int verify) const {
  TlsSession session(SSL_new(context.get()));
  SSL_set_verify(session.get(), verify, nullptr);
  // Resuming a session skips the check of the certificate. So a session is resumed only under the rule that it began
  // with: one without a certificate must not open the cluster bus, or outlive a change of tls-auth-clients.
  const auto rule = static_cast<unsigned char>(verify);
  SSL_set_session_id_context(session.get(), &rule, sizeof rule);
  return session;
}

TlsSession Tls::NewNodeSession(const TlsContext& context, int verify) const {
  TlsSession session = NewSession(context, verify);
  // A session that began on the client port must not be resumed here, because its name was never checked.
  constexpr unsigned char kRule[] = "node";
  SSL_set_session_id_context(session.get(), kRule, sizeof kRule);
  SSL_set_hostflags(session.get(), X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
  for (const std::string_view name : protocol::SplitWords(config_.tls_expected_peer_name, " ")) {
    // Without any name, OpenSSL would accept every certificate.
    if (X509_VERIFY_PARAM_add1_host(SSL_get0_param(session.get()), name.data(), name.size()) != 1)
      SSL_set_verify(session.get(), verify, [](int /*verified*/, X509_STORE_CTX* /*store*/) { return 0; });
  }
  return session;
}

void Tls::AnswerClient(Reactor& reactor, int fd, Ended ended) {
  client_handshakes_.Begin(reactor, {.fd = fd,
                                     .session = NewSession(loaded_.answers, VerifyClients(config_.tls_auth_clients)),
                                     .side = TlsSide::kAnswers,
                                     .user = config_.tls_auth_clients_user,
                                     .ended = std::move(ended)});
}

void Tls::AnswerNode(Reactor& reactor, int fd, Ended ended) {
  using Peers = TlsHandshake::Peers;
  node_handshakes_.Begin(reactor, {.fd = fd,
                                   .session = NewNodeSession(loaded_.answers, kRequired),
                                   .side = TlsSide::kAnswers,
                                   .peers = config_.tls_cluster_mixed ? Peers::kTlsOrPlain : Peers::kTls,
                                   .ended = std::move(ended)});
}

void Tls::Call(Reactor& reactor, int fd, int timeout_ms, Ended ended) {
  node_handshakes_.Begin(reactor, {.fd = fd,
                                   .session = NewNodeSession(loaded_.calls, SSL_VERIFY_PEER),
                                   .side = TlsSide::kCalls,
                                   .timeout_ms = timeout_ms,
                                   .ended = std::move(ended)});
}

}  // namespace tessera
