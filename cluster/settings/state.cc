// The encoding has the fields of a value in the order of Visit below, after "TESSERA-SHARED 1\n". Numbers are u64 in
// network order. Strings and lists begin with their length, and optional values with 0 or 1. The last 16 bytes are a
// SipHash of the rest.
#include "cluster/settings/state.h"

#include <concepts>
#include <type_traits>

#include "cluster/bus/message_fields.h"
#include "cluster/bus/secret.h"

namespace tessera::cluster::settings {
namespace {

constexpr std::string_view kMagic = "TESSERA-SHARED 1\n";
// Makes the limit on bytes a limit on the number of entries too.
constexpr size_t kBytesPerEntry = 128;

template <typename T, typename Value>
concept Is = std::same_as<std::remove_const_t<T>, Value>;

void Visit(auto& io, Is<Stamp> auto& v) { io(v.origin, v.era, v.version, v.change); }
void Visit(auto& io, Is<Ballot> auto& v) { io(v.round, v.proposer); }
void Visit(auto& io, Is<Entry> auto& v) { io(v.version, v.body); }
void Visit(auto& io, Is<Change> auto& v) { io(v.id, v.forced, v.keepers, v.bodies); }
void Visit(auto& io, Is<State> auto& v) { io(v.stamp, v.keepers, v.entries, v.recent); }
void Visit(auto& io, Is<Vote> auto& v) { io(v.promised, v.accepted_in, v.accepted); }
void Visit(auto& io, Is<Saved> auto& v) { io(v.state, v.vote, v.former_logins, v.last_applied); }
void Visit(auto& io, Is<Request> auto& v) { io(v.kind, v.receiver, v.base, v.ballot, v.change, v.state); }
void Visit(auto& io, Is<Response> auto& v) { io(v.stamp, v.vote, v.members, v.state, v.refusal, v.lacking); }

class Writer {
 public:
  void operator()(const auto&... values) { (Write(values), ...); }
  FieldWriter& out() { return out_; }

 private:
  template <typename T>
  void Write(const T& value) {
    if constexpr (std::is_class_v<T>) {
      Visit(*this, value);
    } else {
      out_.U64(static_cast<uint64_t>(value));
    }
  }
  void Write(const NodeId& id) { out_.Id(id); }
  void Write(const std::string& text) {
    out_.U64(text.size());
    out_.Raw(text);
  }
  template <typename T>
  void Write(const std::optional<T>& value) {
    Write(value.has_value());
    if (value) Write(*value);
  }
  template <typename T>
  void Write(const std::vector<T>& items) {
    out_.U64(items.size());
    for (const T& item : items) Write(item);
  }
  template <typename T>
  void Write(const std::map<std::string, T, std::less<>>& items) {
    out_.U64(items.size());
    for (const auto& [name, item] : items) (*this)(name, item);
  }

  FieldWriter out_;
};

class Reader {
 public:
  explicit Reader(std::string_view bytes) : in_(bytes) {}
  void operator()(auto&... values) { (Read(values), ...); }
  bool ok() const { return in_.error().empty(); }
  bool at_end() const { return in_.left() == 0; }

 private:
  template <typename T>
  void Read(T& value) {
    if constexpr (std::is_class_v<T>) {
      Visit(*this, value);
    } else {
      value = static_cast<T>(in_.U64());
    }
  }
  void Read(NodeId& id) { id = in_.IdOrNone(); }
  void Read(std::string& text) { text = in_.Raw(in_.U64()); }
  template <typename T>
  void Read(std::optional<T>& value) {
    if (in_.U64() != 0) Read(value.emplace());
  }
  template <typename T>
  void Read(std::vector<T>& items) {
    for (uint64_t count = in_.U64(); count > 0 && ok(); --count) Read(items.emplace_back());
  }
  template <typename T>
  void Read(std::map<std::string, T, std::less<>>& items) {
    for (uint64_t count = in_.U64(); count > 0 && ok(); --count) {
      std::string name;
      Read(name);
      if (name.empty()) in_.Fail("an entry has no name");
      Read(items[name]);
    }
  }

  FieldReader in_;
};

std::string EncodeValue(const auto& value) {
  Writer writer;
  writer.out().Raw(kMagic);
  writer(value);
  std::string bytes = writer.out().Take();
  bytes += AuthenticationCode(Secret(), bytes);
  return bytes;
}

template <typename T>
bool DecodeValue(std::string_view bytes, T& value) {
  if (!bytes.starts_with(kMagic) || bytes.size() < kMagic.size() + kCodeBytes) return false;
  const std::string_view contents = bytes.substr(0, bytes.size() - kCodeBytes);
  if (!bytes.ends_with(AuthenticationCode(Secret(), contents))) return false;
  Reader reader(contents.substr(kMagic.size()));
  value = {};
  reader(value);
  return reader.ok() && reader.at_end();
}

}  // namespace

void State::Apply(const Change& change) {
  stamp = {.origin = stamp.origin != 0 ? stamp.origin : change.id,
           .era = stamp.era + (change.forced ? 1 : 0),
           .version = stamp.version + 1,
           .change = change.id};
  keepers = change.keepers;
  for (const auto& [name, body] : change.bodies) {
    if (body) {
      entries[name] = {stamp.version, *body};
    } else {
      entries.erase(name);
    }
  }
  if (recent.size() >= kRecentChanges) recent.erase(recent.begin());
  recent.push_back(change.id);
}

size_t State::BytesAfter(const Change& change) const {
  size_t bytes = 0;
  for (const auto& [name, entry] : entries)
    if (!change.bodies.contains(name)) bytes += kBytesPerEntry + name.size() + entry.body.size();
  for (const auto& [name, body] : change.bodies)
    if (body) bytes += kBytesPerEntry + name.size() + body->size();
  return bytes;
}

std::string Encode(const Saved& saved) { return EncodeValue(saved); }
std::string Encode(const Request& request) { return EncodeValue(request); }
std::string Encode(const Response& response) { return EncodeValue(response); }
bool Decode(std::string_view bytes, Saved& saved) { return DecodeValue(bytes, saved); }
bool Decode(std::string_view bytes, Request& request) {
  return DecodeValue(bytes, request) && request.kind <= Request::Kind::kInspect;
}
bool Decode(std::string_view bytes, Response& response) { return DecodeValue(bytes, response); }

}  // namespace tessera::cluster::settings
