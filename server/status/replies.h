// Parsers for the replies that describe a node: INFO and CLUSTER NODES, of Tessera, Redis and Valkey. The text comes
// from other servers, so malformed parts are skipped.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tessera::status {

struct Address {
  // HOST:PORT, with or without brackets around an IPv6 address. The host may be empty.
  static std::optional<Address> Parse(std::string_view text);
  std::string Text() const;
  bool operator==(const Address&) const = default;

  std::string host;
  uint16_t port = 0;
};

class Fields {
 public:
  static Fields OfInfo(std::string_view text) { return Parse(text, '\n', ':'); }
  // A line of CLIENT LIST, and a value of the form "a=1,b=2".
  static Fields OfClient(std::string_view line) { return Parse(line, ' ', '='); }
  static Fields OfValue(std::string_view text) { return Parse(text, ',', '='); }

  const auto& all() const { return values_; }
  bool HasSection(std::string_view title) const { return sections_.contains(title); }
  bool Has(std::string_view name) const { return values_.contains(name); }
  std::string Text(std::string_view name) const;  // empty if absent
  int64_t Number(std::string_view name) const;    // 0 if absent or negative
  // Managed services leave out fields and whole sections. Use this unless an absent field means 0.
  std::optional<int64_t> Find(std::string_view name) const;
  // The values of PREFIX0, PREFIX1 and so on, which have the form "a=1,b=2".
  std::vector<Fields> Numbered(std::string_view prefix) const;
  // From the fields with these names.
  Address AddressIn(std::string_view host, std::string_view port) const;
  // Of all databases. Nothing if the server does not report them.
  std::optional<int64_t> Keys() const;

 private:
  static Fields Parse(std::string_view text, char separator, char assignment);

  std::map<std::string, std::string, std::less<>> values_;
  std::set<std::string, std::less<>> sections_;
};

struct SlotRange {
  int first = 0, last = 0;
  int size() const { return last - first + 1; }
};
// "0-5 7", as in CLUSTER NODES.
std::vector<SlotRange> ParseRanges(std::string_view text);
std::string RangesText(const std::vector<SlotRange>& ranges);

// A line of CLUSTER NODES.
struct ListedNode {
  std::string id;
  Address address;
  std::string hostname;
  bool myself = false, suspected = false, failed = false;
  bool is_primary = false, no_failover = false;
  std::string primary_id;  // of a replica
  uint64_t epoch = 0;
  std::vector<SlotRange> slots;
  // The other node by slot. A node lists only its own open slots.
  std::map<int, std::string> migrating, importing;
};
// Leaves out the nodes that are still in their handshake, or have not proven a password. No tool may log in there.
std::vector<ListedNode> ParseClusterNodes(std::string_view text);

}  // namespace tessera::status
