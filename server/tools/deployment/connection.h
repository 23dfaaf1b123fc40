// A blocking connection to a server, with TLS and AUTH. The tools have no event loop: they use a thread for each
// connection that must run beside others.
//
// Every failure is an error reply. Those of the connection itself have the code IOERR. After such a failure, or a
// refused login, all further replies repeat it.
#pragma once

#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/resp_reply.h"
#include "server/net/tls_context.h"
#include "server/tools/arguments.h"

namespace tessera::tools {

using protocol::Reply;
using status::Address;

// What all connections share.
struct Connector {
  // Reads the certificates.
  Error Prepare();

  ConnectionOptions options;
  TlsContext tls = {};
  // Set by proxy_port.h if the user has named a proxy-port.
  std::optional<Address> data_port = {};  // of the node that has answered there
  std::optional<Address> gateway = {};    // the shared port of `run`, if all connections must go through it
};

// Whether the same command may succeed soon, as after LOADING or CLUSTERDOWN.
bool IsTemporary(const Reply& reply);
bool IsConnectionFailure(const Reply& reply);

class Connection {
 public:
  Connection(const Connector& connector, Address address)
      : Connection(connector, std::move(address), connector.options.timeout_s) {}
  // A Sentinel often has no password, or another one than its primary.
  enum class Login : uint8_t { kNode, kSentinel };
  Connection(const Connector& connector, Address address, int timeout_s, Login login = Login::kNode);
  ~Connection();
  Connection(const Connection&) = delete;

  const Address& address() const { return address_; }
  // Behind a gateway, the address of a node means nothing outside its container.
  const Address& dialed_address() const { return dialed_; }
  int fd() const { return fd_; }
  bool failed() const { return failure_.IsError(); }
  bool timed_out() const { return timed_out_; }  // after it has connected
  void SetTimeout(int timeout_s);

  Reply Call(std::span<const std::string_view> command);
  Reply Call(std::initializer_list<std::string_view> command) { return Call({command.begin(), command.size()}); }
  void Send(std::string_view bytes);
  void SendCommand(std::initializer_list<std::string_view> command);
  Reply Read();
  // For a snapshot, which is not RESP. Both return nothing after a failure, which Read then reports.
  std::string ReadLine();        // skips empty lines
  std::string_view ReadBytes();  // valid until the next read

  // Nothing is sent after this.
  void Fail(std::string_view reason);
  // Makes a blocked or later read fail. Any thread may call it.
  void Interrupt() const;

  static std::string Reason(const Reply& error);
  // The message for an error reply: the node, the reply, and what the user can do about it.
  std::string Describe(const Reply& error) const;

 private:
  void Open(const Connector& connector, int timeout_s, Login login);
  void PassGateway(const Connector& connector, int timeout_s);
  void Connect(int timeout_s);
  void StartTls(const Connector& connector);
  void LogIn(std::string_view user, std::string_view password);
  bool Receive();
  void FailInTransfer(int result);
  std::string_view unread() const { return std::string_view(input_).substr(consumed_); }

  const Address address_, dialed_;
  const char *const option_prefix_, *const password_variable_;
  int fd_ = -1;
  int timeout_s_ = 0;
  TlsSession tls_;
  std::string input_;
  size_t consumed_ = 0;
  protocol::ReplyParser parser_;
  bool has_replied_ = false;
  Reply failure_;
  bool timed_out_ = false;
};

}  // namespace tessera::tools
