#include "server/net/tls_context.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <string_view>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "server/config/config.h"

namespace tessera {
namespace {

struct FileOfCertificates {
  const std::string& certificate;
  const std::string& key;
  const std::string& password;
};

FileOfCertificates FilesOf(const config::Config& config, TlsSide side) {
  if (side == TlsSide::kCalls && !config.tls_client_cert_file.empty() && !config.tls_client_key_file.empty())
    return {config.tls_client_cert_file, config.tls_client_key_file, config.tls_client_key_file_pass};
  return {config.tls_cert_file, config.tls_key_file, config.tls_key_file_pass};
}

int ProvidePassword(char* buffer, int room, int /*for_writing*/, void* password) {
  const auto& text = *static_cast<const std::string*>(password);
  if (text.size() > static_cast<size_t>(room)) return -1;
  text.copy(buffer, text.size());  // OpenSSL goes by the length
  return static_cast<int>(text.size());
}

// The lowest and the highest of the versions named. OpenSSL knows of no gaps in between.
struct Versions {
  int lowest = TLS1_2_VERSION, highest = 0;
};

std::optional<Versions> ReadProtocols(std::string_view text) {
  struct Name {
    std::string_view name;
    int version;
  };
  constexpr Name kNames[] = {
      {"TLSv1", TLS1_VERSION}, {"TLSv1.1", TLS1_1_VERSION}, {"TLSv1.2", TLS1_2_VERSION}, {"TLSv1.3", TLS1_3_VERSION}};
  if (text.empty()) return Versions();
  Versions versions{.lowest = TLS1_3_VERSION, .highest = TLS1_VERSION};
  for (const std::string_view word : protocol::SplitWords(text, " \t")) {
    const auto* found = std::find_if(std::begin(kNames), std::end(kNames), [word](const Name& known) {
      return protocol::EqualsIgnoreCase(known.name, word);
    });
    if (found == std::end(kNames)) return std::nullopt;
    versions.lowest = std::min(versions.lowest, found->version);
    versions.highest = std::max(versions.highest, found->version);
  }
  if (versions.highest < versions.lowest) return std::nullopt;  // nothing but spaces
  return versions;
}

Error UseDhParameters(SSL_CTX* context, const std::string& path) {
  if (path.empty()) {
    SSL_CTX_set_dh_auto(context, 1);
    return {};
  }
  BIO* file = BIO_new_file(path.c_str(), "r");
  EVP_PKEY* parameters = file == nullptr ? nullptr : PEM_read_bio_Parameters(file, nullptr);
  BIO_free(file);
  if (parameters != nullptr && SSL_CTX_set0_tmp_dh_pkey(context, parameters) == 1) return {};
  EVP_PKEY_free(parameters);
  return fmt::format("Failed to load DH parameters: {}: {}", path, TakeTlsError());
}

Error UseCertificate(SSL_CTX* context, const FileOfCertificates& files) {
  if (files.certificate.empty()) return "No tls-cert-file configured!";
  if (files.key.empty()) return "No tls-key-file configured!";
  SSL_CTX_set_default_passwd_cb(context, ProvidePassword);
  SSL_CTX_set_default_passwd_cb_userdata(context, const_cast<std::string*>(&files.password));
  Error error;
  if (SSL_CTX_use_certificate_chain_file(context, files.certificate.c_str()) != 1) {
    error = fmt::format("Failed to load certificate: {}: {}", files.certificate, TakeTlsError());
  } else if (SSL_CTX_use_PrivateKey_file(context, files.key.c_str(), SSL_FILETYPE_PEM) != 1) {
    error = fmt::format("Failed to load private key: {}: {}", files.key, TakeTlsError());
  } else if (SSL_CTX_check_private_key(context) != 1) {
    // OpenSSL keeps a pair for each algorithm, so loading does not notice a key of another algorithm.
    error = fmt::format("The private key {} does not belong to the certificate {}: {}", files.key, files.certificate,
                        TakeTlsError());
  }
  SSL_CTX_set_default_passwd_cb_userdata(context, nullptr);  // the text may go
  return error;
}

Error UseTrusted(SSL_CTX* context, const config::Config& config) {
  const std::string &file = config.tls_ca_cert_file, &directory = config.tls_ca_cert_dir;
  if (file.empty() && directory.empty()) {
    const bool needed =
        config.tls_auth_clients != config::TlsAuthClients::kNo || config.tls_cluster || config.tls_replication;
    return needed ? "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or "
                    "tls-auth-clients are enabled!"
                  : Error();
  }
  if (SSL_CTX_load_verify_locations(context, file.empty() ? nullptr : file.c_str(),
                                    directory.empty() ? nullptr : directory.c_str()) == 1)
    return {};
  return fmt::format("Failed to configure CA certificate(s) file/directory: {}{}{}: {}", file,
                     file.empty() || directory.empty() ? "" : ", ", directory, TakeTlsError());
}

// Builds the chain of our own certificate once, unless its file has one. Otherwise each handshake would build it.
void FindOwnChain(SSL_CTX* context) {
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context, &chain);
  constexpr int kAsFarAsKnown = SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR | SSL_BUILD_CHAIN_FLAG_CLEAR_ERROR;
  if (sk_X509_num(chain) > 0 || SSL_CTX_build_cert_chain(context, kAsFarAsKnown) == 0) return;
  SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
}

// OpenSSL keeps one certificate for each key algorithm, and chooses among them in the handshake.
Error UseSecondCertificate(SSL_CTX* context, const config::Config& config) {
  if (config.tls_alt_cert_file.empty() != config.tls_alt_key_file.empty())
    return "tls-alt-cert-file and tls-alt-key-file must be set together";
  if (config.tls_alt_cert_file.empty()) return {};
  const std::unique_ptr<X509, decltype(&X509_free)> first(X509_dup(SSL_CTX_get0_certificate(context)), X509_free);
  if (Error error =
          UseCertificate(context, {config.tls_alt_cert_file, config.tls_alt_key_file, config.tls_alt_key_file_pass}))
    return error;
  FindOwnChain(context);
  const bool has_both = SSL_CTX_select_current_cert(context, first.get()) == 1;
  return has_both ? Error() : "tls-alt-cert-file must use another key algorithm than tls-cert-file";
}

Error UseProtocols(SSL_CTX* context, const config::Config& config) {
  const std::optional<Versions> versions = ReadProtocols(config.tls_protocols);
  if (!versions)
    return "Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'.";
  SSL_CTX_set_min_proto_version(context, versions->lowest);
  SSL_CTX_set_max_proto_version(context, versions->highest);
  if (!config.tls_ciphers.empty() && SSL_CTX_set_cipher_list(context, config.tls_ciphers.c_str()) != 1)
    return fmt::format("Failed to configure ciphers: {}: {}", config.tls_ciphers, TakeTlsError());
  if (!config.tls_ciphersuites.empty() && SSL_CTX_set_ciphersuites(context, config.tls_ciphersuites.c_str()) != 1)
    return fmt::format("Failed to configure ciphersuites: {}: {}", config.tls_ciphersuites, TakeTlsError());
  if (!config.tls_groups.empty() && SSL_CTX_set1_groups_list(context, config.tls_groups.c_str()) != 1)
    return fmt::format("Failed to configure tls-groups: {}: {}", config.tls_groups, TakeTlsError());
  return {};
}

void UseSessionCache(SSL_CTX* context, const config::Config& config) {
  if (!config.tls_session_caching) {
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
    return;
  }
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_SERVER);
  SSL_CTX_sess_set_cache_size(context, config.tls_session_cache_size);
  SSL_CTX_set_timeout(context, config.tls_session_cache_timeout);
  SSL_CTX_set_num_tickets(context, 1);  // who comes back does so with one connection at a time
}

CertificateFacts FactsOf(const X509* certificate) {
  CertificateFacts facts;
  if (certificate == nullptr) return facts;
  BIGNUM* number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), nullptr);
  char* text = number == nullptr ? nullptr : BN_bn2hex(number);
  if (text != nullptr) facts.serial = text;
  OPENSSL_free(text);
  BN_free(number);
  tm end{};
  if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) == 1) facts.expires_s = timegm(&end);
  return facts;
}

}  // namespace

void TlsDelete::operator()(ssl_ctx_st* context) const { SSL_CTX_free(context); }
void TlsDelete::operator()(ssl_st* session) const { SSL_free(session); }

std::string TakeTlsError() {
  const unsigned long code = ERR_peek_error();  // the first is the cause of the others
  ERR_clear_error();
  if (code == 0) return "unknown reason";
  char text[256];
  ERR_error_string_n(code, text, sizeof text);
  return text;
}

TlsContextResult MakeTlsContext(const config::Config& config, TlsSide side) {
  ERR_clear_error();
  TlsContext context(SSL_CTX_new(TLS_method()));
  if (context == nullptr) return {nullptr, TakeTlsError()};
  SSL_CTX* ctx = context.get();
  SSL_CTX_set_options(ctx, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION | SSL_OP_SINGLE_DH_USE);
  if (config.tls_prefer_server_ciphers) SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE);
  SSL_CTX_set_mode(ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(ctx, 1);  // or the head of each record would be read by a system call of its own
  SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, nullptr);
  Error error = UseProtocols(ctx, config);
  if (!error) error = UseCertificate(ctx, FilesOf(config, side));
  if (!error) error = UseTrusted(ctx, config);
  if (!error && side == TlsSide::kAnswers) error = UseSecondCertificate(ctx, config);
  if (!error) error = UseDhParameters(ctx, config.tls_dh_params_file);
  if (error) return {nullptr, error};
  FindOwnChain(ctx);
  ERR_clear_error();
  UseSessionCache(ctx, config);
  return {std::move(context), {}};
}

CertificateFacts OwnCertificate(const TlsContext& context) {
  return context == nullptr ? CertificateFacts() : FactsOf(SSL_CTX_get0_certificate(context.get()));
}

std::vector<std::string> AuthorityFiles(const config::Config& config) {
  std::vector<std::string> paths;
  if (!config.tls_ca_cert_file.empty()) paths.push_back(config.tls_ca_cert_file);
  if (config.tls_ca_cert_dir.empty()) return paths;
  std::error_code error;
  for (std::filesystem::directory_iterator file(config.tls_ca_cert_dir, error), end; !error && file != end;
       file.increment(error))
    if (file->is_regular_file(error)) paths.push_back(file->path());
  return paths;
}

CertificateFacts FirstToExpire(const std::vector<std::string>& paths) {
  CertificateFacts first;
  for (const std::string& path : paths) {
    BIO* file = BIO_new_file(path.c_str(), "r");
    while (X509* certificate = file == nullptr ? nullptr : PEM_read_bio_X509(file, nullptr, nullptr, nullptr)) {
      CertificateFacts facts = FactsOf(certificate);
      X509_free(certificate);
      if (first.expires_s == 0 || facts.expires_s < first.expires_s) first = std::move(facts);
    }
    BIO_free(file);
  }
  ERR_clear_error();  // the end of a file is one
  return first;
}

}  // namespace tessera
