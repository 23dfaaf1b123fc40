#include "server/tools/cli/url.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "cluster/base/text.h"
#include "protocol/args.h"
#include "server/base/percent_encoding.h"
#include "server/tools/secrets.h"

namespace tessera::tools {
namespace {

struct Scheme {
  std::string_view prefix;
  bool has_tls, has_sentinels;
};

constexpr Scheme kSchemes[] = {{"redis://", false, false},          {"rediss://", true, false},
                               {"redis+sentinel://", false, true},  {"rediss+sentinel://", true, true},
                               {"valkey://", false, false},         {"valkeys://", true, false},
                               {"valkey+sentinel://", false, true}, {"valkeys+sentinel://", true, true}};

const Scheme* SchemeOf(std::string_view url) {
  for (const Scheme& scheme : kSchemes)
    if (protocol::EqualsIgnoreCase(url.substr(0, scheme.prefix.size()), scheme.prefix)) return &scheme;
  return nullptr;
}

// Removes the text up to and including the separator, and returns it without the separator.
std::string_view TakeUntil(char separator, std::string_view& text) {
  const std::string_view taken = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), taken.size() + 1));
  return taken;
}

void ParseLogin(std::string_view login, ConnectionOptions& connection) {
  const bool has_both = login.find(':') != login.npos;
  const bool is_user =
      !connection.password.empty() && (connection.user.empty() || connection.user == PercentDecoded(login));
  if (has_both || is_user)
    if (const std::string_view user = TakeUntil(':', login); !user.empty()) connection.user = PercentDecoded(user);
  if (!login.empty()) connection.password = PercentDecoded(login);
}

Error ParseDatabase(std::string_view text, Side& side) {
  if (text.empty()) return {};
  int& database = side.database.emplace();
  return cluster::ParseNumber(text, database) && database >= 0 ? "" : "the database in the URL is not a number";
}

// Client libraries have many more options, such as timeouts. Like redis-cli, this ignores them.
Error ParseQuery(std::string_view query, Side& side) {
  for (std::string_view value : cluster::Split(query, '&', true)) {
    const std::string_view name = TakeUntil('=', value);
    if (name == "username") side.connection.user = PercentDecoded(value);
    if (name == "password") side.connection.password = PercentDecoded(value);
    if (name == "ssl" || name == "tls") side.connection.tls |= protocol::EqualsIgnoreCase(value, "true");
    if (name == "db")
      if (Error error = ParseDatabase(value, side)) return error;
  }
  return {};
}

// Messages show the host, and a name server receives it. So it must not be a misplaced password.
bool IsHost(std::string_view host) {
  if (host.find(':') != host.npos)
    return std::ranges::count(host, ':') > 1 && host.find_first_not_of("0123456789abcdefABCDEF:.") == host.find('%');
  const auto is_allowed = [](unsigned char c) { return std::isalnum(c) != 0 || c == '.' || c == '-' || c == '_'; };
  return !host.empty() && std::ranges::all_of(host, is_allowed);
}

Error ParseHosts(std::string_view hosts, std::string_view default_port, Location& location) {
  for (const std::string_view host : cluster::Split(hosts, ',', false)) {
    const bool has_port = host.find(':') != host.npos && !host.ends_with(']');
    std::optional<status::Address> address =
        status::Address::Parse(fmt::format("{}{}", host, has_port ? "" : default_port));
    if (!address || !IsHost(address->host) || address->port == 0) return "the address is not HOST:PORT or a URL";
    location.addresses.push_back(std::move(*address));
  }
  return location.addresses.empty() ? "the URL has no host" : "";
}

}  // namespace

bool IsServerUrl(std::string_view text) { return SchemeOf(text) != nullptr; }

Error ParseUrl(std::string_view text, Side& side) {
  const Scheme* scheme = SchemeOf(text);
  if (scheme != nullptr) {
    text.remove_prefix(scheme->prefix.size());
    side.connection.tls |= scheme->has_tls;
  } else if (text.find("://") != text.npos) {
    return "the URL must begin with redis://, rediss://, valkey://, valkeys:// or redis+sentinel://";
  }
  const size_t password_field = FindPasswordField(text);
  if (password_field != text.npos && password_field < text.find('?') && text.find_first_of(",; ") < password_field)
    return fmt::format("the address is not HOST:PORT or a URL. Put the password into {}, or use {}password-file",
                       side.connection.password_variable, side.connection.option_prefix);
  // A password in the query may contain an @ too.
  if (const size_t at = text.rfind('@', text.find('?') < password_field ? password_field : text.npos);
      at != text.npos) {
    ParseLogin(text.substr(0, at), side.connection);
    text.remove_prefix(at + 1);
  }
  const bool has_sentinels = scheme != nullptr && scheme->has_sentinels;
  std::string_view path = TakeUntil('?', text);
  side.location = {};
  if (Error error = ParseHosts(TakeUntil('/', path), has_sentinels ? ":26379" : ":6379", side.location)) return error;
  side.connection.given_host = side.location.addresses.front().host;
  if (has_sentinels) {
    side.location.sentinel_name = TakeUntil('/', path);
    if (side.location.sentinel_name.empty()) return "the URL must end with /NAME, the name of the primary";
  }
  if (Error error = ParseDatabase(path, side)) return error;
  return ParseQuery(text, side);
}

}  // namespace tessera::tools
