// What the tls-* options ask of OpenSSL: certificates, whom to trust, protocols, ciphers. Reads the files once; a
// context stays as it is for the connections that were made with it.
// Source: redis.conf of Redis 7.2, "TLS/SSL".
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "protocol/error.h"

struct ssl_ctx_st;  // of OpenSSL
struct ssl_st;

namespace tessera {

namespace config {
struct Config;
}

struct TlsDelete {
  void operator()(ssl_ctx_st* context) const;
  void operator()(ssl_st* session) const;
};
using TlsContext = std::unique_ptr<ssl_ctx_st, TlsDelete>;
using TlsSession = std::unique_ptr<ssl_st, TlsDelete>;

// The server's role in a connection. As a client it uses a separate certificate if tls-client-cert-file is set.
enum class TlsSide : uint8_t { kAnswers, kCalls };

struct TlsContextResult {
  TlsContext context;
  Error error;  // why there is none
};
TlsContextResult MakeTlsContext(const config::Config& config, TlsSide side);

struct CertificateFacts {
  std::string serial = "none";
  int64_t expires_s = 0;  // unix; 0: there is none
};
// Of the certificate that the context shows.
CertificateFacts OwnCertificate(const TlsContext& context);
// What tls-ca-cert-file and tls-ca-cert-dir name.
std::vector<std::string> AuthorityFiles(const config::Config& config);
// Of the one in these files that expires first.
CertificateFacts FirstToExpire(const std::vector<std::string>& paths);

// OpenSSL's error text. Its error queue is empty afterwards.
std::string TakeTlsError();

}  // namespace tessera
