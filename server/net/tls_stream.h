// A socket's bytes inside TLS, once the handshake is done (tls.h). Loop thread.
#pragma once

#include <string>
#include <vector>

#include "server/net/byte_stream.h"
#include "server/net/tls_context.h"

namespace tessera {

class TlsStream final : public ByteStream {
 public:
  TlsStream(TlsSession session, std::vector<std::string> certified_names)
      : session_(std::move(session)), certified_names_(std::move(certified_names)) {}

  ssize_t Read(char* into, size_t room) override;
  ssize_t Write(iovec* parts, size_t count) override;
  std::string Why() const override;
  bool HasBuffered() const override { return buffered_; }
  void SendCloseNotify() override;
  void KeepSpare() override;
  void ReleaseSpare() override;
  bool encrypted() const override { return true; }
  std::span<const std::string> certified_names() const override { return certified_names_; }

 private:
  // What an operation that did nothing means, as recv(2) would say it.
  ssize_t Explain(int result);

  TlsSession session_;
  const std::vector<std::string> certified_names_;
  bool buffered_ = true;  // what came right behind the handshake may be here already
  bool broken_ = false;
  std::string complaint_;  // of OpenSSL
};

}  // namespace tessera
