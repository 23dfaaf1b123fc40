// The grammar, in the notation of message.cc:
//
//   extension        := length u32 (whole, a multiple of 8), type u16, unused u16, payload
//      type 0 hostname        zero-terminated text
//      type 1 human node name zero-terminated text                    (since 7.2)
//      type 2 forgotten node  id 40, seconds to keep it out u64       (since 7.2)
//      type 3 shard id        id 40                                   (since 7.2)
//      type 4 client IPv4     zero-terminated text                    (Valkey 8.1)
//             internal secret 40 hexadecimal digits                   (Redis 8)
//      type 5 client IPv6     zero-terminated text                    (Valkey 8.1)
//      type 6 client port     u16, unused 6                           (Valkey 9)
//      type 7 client TLS port u16, unused 6                           (Valkey 9)
//      type 8 zone            zero-terminated text                    (Valkey 9.1)
//      any other type is skipped
//      between Tessera nodes only, Redis never sees them:
//      type 0x7401 challenge  nonce 16
//      type 0x7402 proof      code 16, bus port u16, address 46
//      type 0x7403 secret     created u64 (ms), key 16
//      type 0x7404 voters     flags u64 (bit 0 confirmed, bit 1 settled), request, grant, zero-terminated text
//                             request, grant := term u64 (0 = none), until u64, duration u64
//                             text := the agreement's state [ SP the voters ], see voters.h
//      type 0x7405 member     list digest u64, Sentinel port u16, primary port u16, keys u8, unused 3
//      type 0x7406 settings   the fields of SettingsReport, each u64
//      type 0x7407 passwords  codes, each 16
//      type 0x7408 guest      id 40, port u16, TLS port u16, bus port u16, address 50
//      type 0x7410 in-sync    digest u64, complete u64, zero-terminated records (in_sync_records.cc) with spaces
//      between
//      type 0x7411 followed   incarnation u64; it comes after the in-sync extension, and belongs to it
//      type 0x7413 lineage    history u64, offset u64, best guess u64, forks; likewise
//                             fork := epoch u64, offset u64, history u64, parent u64
//      type 0x7420 failover   replica priority u32, time limit of a manual failover u32 (ms) [, host u64]
//      type 0x7421 placement  zone u64, host u64, rule u64 (always 1; 0.5.0 reads it)
//      type 0x7422 ping time  u64, by the clock of the node that sends the ping; the pong repeats it
//      type 0x7423 failed     the receiver's primary: id 40, its settled offset u64, time left to wait for it u64 (ms)
//      type 0x7430 process    number u64, question u64, answer u64, original u64
#include "cluster/bus/message_extensions.h"

#include <arpa/inet.h>

#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

constexpr size_t kExtensionHeaderSize = 8;
constexpr size_t kGuestAddressSize = 50;

enum ExtensionType : uint16_t {
  kHostname = 0,
  kHumanNodename = 1,
  kForgottenNode = 2,
  kShardId = 3,
  kClientIpv4 = 4,
  kClientIpv6 = 5,
  kClientPort = 6,
  kClientTlsPort = 7,
  kZone = 8,
  kChallenge = 0x7401,
  kProof = 0x7402,
  kSecret = 0x7403,
  kVoterReport = 0x7404,
  kMemberReport = 0x7405,
  kSettingsReport = 0x7406,
  kPasswordCodes = 0x7407,
  kGuest = 0x7408,
  kInSyncReport = 0x7410,
  kFollowedIncarnation = 0x7411,
  kLineage = 0x7413,
  kFailoverOptions = 0x7420,
  kPlacement = 0x7421,
  kPingTime = 0x7422,
  kFailedPrimary = 0x7423,
  kProcess = 0x7430,
};

void WriteTextExtension(FieldWriter& w, ExtensionType type, std::string_view text) {
  size_t payload = (text.size() + 1 + 7) / 8 * 8;
  w.U32(static_cast<uint32_t>(kExtensionHeaderSize + payload));
  w.U16(type);
  w.U16(0);
  w.Padded(text, payload);
}

void WritePortExtension(FieldWriter& w, ExtensionType type, uint16_t port) {
  w.U32(kExtensionHeaderSize + 8);
  w.U16(type);
  w.U16(0);
  w.U16(port);
  w.Zeros(6);
}

void WriteVoterReport(FieldWriter& w, const VoterReport& report) {
  constexpr size_t kFixedSize = 56;
  const std::string text = report.agreement.Text() + (report.voters ? " " + report.voters->Text() : "");
  const size_t padded = (text.size() + 1 + 7) / 8 * 8;
  w.U32(static_cast<uint32_t>(kExtensionHeaderSize + kFixedSize + padded));
  w.U16(kVoterReport);
  w.U16(0);
  w.U64((report.confirmed ? 1 : 0) | (report.settled ? 2 : 0));
  for (const LeaseRequest& lease : {report.request.value_or(LeaseRequest()), report.grant.value_or(LeaseRequest())}) {
    w.U64(lease.term);
    w.U64(static_cast<uint64_t>(lease.until_ms));
    w.U64(static_cast<uint64_t>(lease.duration_ms));
  }
  w.Padded(text, padded);
}

std::optional<VoterReport> ReadVoterReport(FieldReader& r) {
  VoterReport report;
  const uint64_t flags = r.U64();
  report.confirmed = (flags & 1) != 0;
  report.settled = (flags & 2) != 0;
  for (std::optional<LeaseRequest>* field : {&report.request, &report.grant}) {
    const LeaseRequest lease = {r.U64(), static_cast<Millis>(r.U64()), static_cast<Millis>(r.U64())};
    if (lease.duration_ms < 0 || lease.duration_ms > kLeaseMsMax) return std::nullopt;
    if (lease.term != 0) *field = lease;
  }
  const std::string text = r.Padded(r.left());
  const size_t space = text.find(' ');
  const std::optional<AgreementState> agreement = AgreementState::Parse(text.substr(0, space));
  if (space != std::string::npos) report.voters = Voters::Parse(text.substr(space + 1));
  if (!agreement || (space != std::string::npos && !report.voters)) return std::nullopt;
  report.agreement = *agreement;
  return report;
}

void WriteMemberReport(FieldWriter& w, const MemberReport& report) {
  w.U32(kExtensionHeaderSize + 16);
  w.U16(kMemberReport);
  w.U16(0);
  w.U64(report.list_digest);
  w.U16(report.sentinel_port);
  w.U16(report.primary_port);
  w.U8(static_cast<uint8_t>(report.keys));
  w.Zeros(3);
}

void WriteFailoverOptions(FieldWriter& w, const FailoverOptions& options) {
  w.U32(kExtensionHeaderSize + 16);
  w.U16(kFailoverOptions);
  w.U16(0);
  w.U32(options.priority);
  w.U32(static_cast<uint32_t>(options.manual_timeout_ms));
  w.U64(options.host);
}

void WritePlacement(FieldWriter& w, const Placement& placement) {
  w.U32(kExtensionHeaderSize + 24);
  w.U16(kPlacement);
  w.U16(0);
  w.U64(placement.zone);
  w.U64(placement.host);
  w.U64(/*rule=*/1);
}

void WritePingTime(FieldWriter& w, Millis ping_ms) {
  w.U32(kExtensionHeaderSize + 8);
  w.U16(kPingTime);
  w.U16(0);
  w.U64(static_cast<uint64_t>(ping_ms));
}

void WriteFailedPrimary(FieldWriter& w, const Extensions::FailedPrimary& primary) {
  w.U32(kExtensionHeaderSize + NodeId::kLength + 16);
  w.U16(kFailedPrimary);
  w.U16(0);
  w.Id(primary.id);
  w.U64(static_cast<uint64_t>(primary.settled_offset));
  w.U64(static_cast<uint64_t>(primary.awaited_ms));
}

void WriteGuest(FieldWriter& w, const Extensions::Guest& guest) {
  const Endpoint& e = guest.endpoint;
  w.U32(kExtensionHeaderSize + NodeId::kLength + 6 + kGuestAddressSize);
  w.U16(kGuest);
  w.U16(0);
  w.Id(guest.id);
  for (const uint16_t port : {e.port, e.tls_port, e.bus_port}) w.U16(port);
  w.Padded(e.ip, kGuestAddressSize);
}

Extensions::Guest ReadGuest(FieldReader& r) {
  Extensions::Guest guest = {r.Id(), {}};
  Endpoint& e = guest.endpoint;
  for (uint16_t* port : {&e.port, &e.tls_port, &e.bus_port}) *port = r.U16();
  e.ip = r.Padded(kGuestAddressSize);
  return guest;
}

void WriteSettingsReport(FieldWriter& w, const SettingsReport& r) {
  const uint64_t fields[] = {r.stamp.origin, r.stamp.era, r.stamp.version, r.stamp.change, r.pending,
                             r.users,        r.passwords, r.key,           r.functions,    r.options, r.live_since};
  w.U32(kExtensionHeaderSize + sizeof fields);
  w.U16(kSettingsReport);
  w.U16(0);
  for (const uint64_t field : fields) w.U64(field);
}

SettingsReport ReadSettingsReport(FieldReader& r) {
  return {{r.U64(), r.U64(), r.U64(), r.U64()}, r.U64() != 0, r.U64(), r.U64(), r.U64(), r.U64(), r.U64(), r.left() != 0 ? r.U64() : 0};
}

bool IsAddress(int family, const std::string& text) {
  unsigned char buffer[sizeof(in6_addr)];
  return inet_pton(family, text.c_str(), buffer) == 1;
}

void WriteLineageReport(FieldWriter& w, const LineageReport& report) {
  w.U32(static_cast<uint32_t>(kExtensionHeaderSize + 24 + 32 * report.forks.size()));
  w.U16(kLineage);
  w.U16(0);
  w.U64(report.copy.id);
  w.U64(static_cast<uint64_t>(report.copy.offset));
  w.U64(report.is_best_guess ? 1 : 0);
  for (const HistoryFork& fork : report.forks)
    for (const uint64_t field : {fork.epoch, static_cast<uint64_t>(fork.offset), fork.id, fork.parent}) w.U64(field);
}

LineageReport ReadLineageReport(FieldReader& r) {
  LineageReport report = {{r.U64(), static_cast<ReplicationOffset>(r.U64())}, r.U64() != 0, {}};
  while (r.left() > 0 && r.error().empty() && report.forks.size() < LineageReport::kForksMax)
    report.forks.push_back({r.U64(), static_cast<ReplicationOffset>(r.U64()), r.U64(), r.U64()});
  return report;
}

void WriteInSyncReport(FieldWriter& w, const InSyncReport& report) {
  std::string text;
  for (const InSyncRecord& record : report.records) text += record.Text() + ' ';
  const size_t padded = (text.size() + 1 + 7) / 8 * 8;
  w.U32(static_cast<uint32_t>(kExtensionHeaderSize + 16 + padded));
  w.U16(kInSyncReport);
  w.U16(0);
  w.U64(report.digest);
  w.U64(report.complete ? 1 : 0);
  w.Padded(text, padded);
  if (report.lineage) WriteLineageReport(w, *report.lineage);
  if (!report.followed) return;
  w.U32(kExtensionHeaderSize + 8);
  w.U16(kFollowedIncarnation);
  w.U16(0);
  w.U64(*report.followed);
}

InSyncReport ReadInSyncReport(FieldReader& r) {
  InSyncReport report = {.digest = r.U64(), .complete = r.U64() != 0};
  const std::string text = r.Padded(r.left());
  for (const std::string_view word : Split(text, ' ', true)) {
    if (std::optional<InSyncRecord> record = InSyncRecord::Parse(word))
      report.records.push_back(std::move(*record));
    else
      r.Fail("malformed in-sync record");
  }
  return report;
}

}  // namespace

void WriteExtensions(FieldWriter& w, const Extensions& e) {
  if (e.hostname) WriteTextExtension(w, kHostname, *e.hostname);
  if (e.human_nodename) WriteTextExtension(w, kHumanNodename, *e.human_nodename);
  for (const Extensions::Forgotten& f : e.forgotten) {
    w.U32(kExtensionHeaderSize + NodeId::kLength + 8);
    w.U16(kForgottenNode);
    w.U16(0);
    w.Id(f.id);
    w.U64(f.ttl_s);
  }
  if (e.shard_id) {
    w.U32(kExtensionHeaderSize + NodeId::kLength);
    w.U16(kShardId);
    w.U16(0);
    w.Id(*e.shard_id);
  }
  if (!e.client.ipv4.empty()) WriteTextExtension(w, kClientIpv4, e.client.ipv4);
  if (!e.client.ipv6.empty()) WriteTextExtension(w, kClientIpv6, e.client.ipv6);
  if (e.client.port != 0) WritePortExtension(w, kClientPort, e.client.port);
  if (e.client.tls_port != 0) WritePortExtension(w, kClientTlsPort, e.client.tls_port);
  if (e.zone) WriteTextExtension(w, kZone, *e.zone);
  if (e.in_sync) WriteInSyncReport(w, *e.in_sync);
  if (e.challenge) {
    w.U32(kExtensionHeaderSize + kNonceBytes);
    w.U16(kChallenge);
    w.U16(0);
    w.Padded(*e.challenge, kNonceBytes);
  }
  if (e.proof) {
    w.U32(kExtensionHeaderSize + kCodeBytes + 2 + kAddressSize);
    w.U16(kProof);
    w.U16(0);
    w.Padded(e.proof->code, kCodeBytes);
    w.U16(e.proof->bus_port);
    w.Padded(std::string_view(e.proof->ip).substr(0, kAddressSize - 1), kAddressSize);
  }
  if (!e.password_codes.empty()) {
    w.U32(static_cast<uint32_t>(kExtensionHeaderSize + e.password_codes.size()));
    w.U16(kPasswordCodes);
    w.U16(0);
    w.Raw(e.password_codes);
  }
  for (const Extensions::Guest& guest : e.guests) WriteGuest(w, guest);
  if (e.process) {
    w.U32(kExtensionHeaderSize + 32);
    w.U16(kProcess);
    w.U16(0);
    for (const uint64_t field : {e.process->number, e.process->question, e.process->answer, e.process->original})
      w.U64(field);
  }
  if (e.voters) WriteVoterReport(w, *e.voters);
  if (e.failover) WriteFailoverOptions(w, *e.failover);
  if (e.placement) WritePlacement(w, *e.placement);
  if (e.ping_ms) WritePingTime(w, *e.ping_ms);
  if (e.failed_primary) WriteFailedPrimary(w, *e.failed_primary);
  if (e.member) WriteMemberReport(w, *e.member);
  if (e.settings) WriteSettingsReport(w, *e.settings);
  if (e.secret) {
    w.U32(kExtensionHeaderSize + 8 + sizeof e.secret->key);
    w.U16(kSecret);
    w.U16(0);
    w.U64(static_cast<uint64_t>(e.secret->created_ms));
    w.Raw({reinterpret_cast<const char*>(e.secret->key.data()), e.secret->key.size()});
  }
}

size_t CountExtensions(const Extensions& e) {
  return (e.in_sync ? 1 : 0) + (e.hostname ? 1 : 0) + (e.human_nodename ? 1 : 0) + e.forgotten.size() +
         (e.shard_id ? 1 : 0) + !e.client.ipv4.empty() + !e.client.ipv6.empty() + (e.client.port != 0) +
         (e.client.tls_port != 0) + (e.challenge ? 1 : 0) + (e.proof ? 1 : 0) + (e.secret ? 1 : 0) +
         (e.voters ? 1 : 0) + (e.member ? 1 : 0) + (e.settings ? 1 : 0) + (e.zone ? 1 : 0) + (e.failover ? 1 : 0) +
         (e.placement ? 1 : 0) + (e.ping_ms ? 1 : 0) + (e.in_sync && e.in_sync->followed ? 1 : 0) +
         (e.in_sync && e.in_sync->lineage ? 1 : 0) + (e.process ? 1 : 0) + !e.password_codes.empty() + e.guests.size() +
         (e.failed_primary ? 1 : 0);
}

void ReadExtension(FieldReader& message, Extensions& e) {
  uint32_t length = message.U32();
  uint16_t type = message.U16();
  message.U16();
  if (!message.error().empty()) return;
  if (length < kExtensionHeaderSize || length % 8 != 0) return message.Fail("impossible extension length");
  FieldReader payload(message.Raw(length - kExtensionHeaderSize));
  if (!message.error().empty()) return;
  switch (type) {
    case kHostname:
      e.hostname = payload.Word(payload.left());
      break;
    case kHumanNodename:
      e.human_nodename = payload.Word(payload.left());
      break;
    case kForgottenNode: {
      Extensions::Forgotten f;
      f.id = payload.Id();
      f.ttl_s = payload.U64();
      e.forgotten.push_back(f);
      break;
    }
    case kShardId:
      e.shard_id = payload.Id();
      break;
    case kClientIpv4:
      if (std::string text = payload.Padded(payload.left()); IsAddress(AF_INET, text)) {
        e.client.ipv4 = std::move(text);
      } else if (NodeId::IsValid(text)) {
        e.internal_secret = std::move(text);
      }
      break;
    case kClientIpv6:
      if (std::string ip = payload.Padded(payload.left()); IsAddress(AF_INET6, ip)) e.client.ipv6 = std::move(ip);
      break;
    case kClientPort:
      e.client.port = payload.U16();
      break;
    case kClientTlsPort:
      e.client.tls_port = payload.U16();
      break;
    case kZone:
      e.zone = payload.Padded(payload.left());
      break;
    case kInSyncReport:
      e.in_sync = ReadInSyncReport(payload);
      break;
    case kFollowedIncarnation:
      if (e.in_sync) e.in_sync->followed = payload.U64();
      break;
    case kLineage:
      if (e.in_sync) e.in_sync->lineage = ReadLineageReport(payload);
      break;
    case kChallenge:
      e.challenge = payload.Raw(kNonceBytes);
      break;
    case kProof: {
      Extensions::Proof proof;
      proof.code = payload.Raw(kCodeBytes);
      proof.bus_port = payload.U16();
      proof.ip = payload.Padded(kAddressSize);
      e.proof = std::move(proof);
      break;
    }
    case kPasswordCodes:
      e.password_codes = payload.Raw(payload.left());
      break;
    case kGuest:
      e.guests.push_back(ReadGuest(payload));
      break;
    case kProcess:
      e.process = Extensions::Process{payload.U64(), payload.U64(), payload.U64(), payload.U64()};
      break;
    case kSecret: {
      Secret secret;
      secret.created_ms = static_cast<Millis>(payload.U64());
      const std::string_view key = payload.Raw(secret.key.size());
      if (key.size() == secret.key.size()) std::memcpy(secret.key.data(), key.data(), key.size());
      e.secret = secret;
      break;
    }
    case kVoterReport:
      e.voters = ReadVoterReport(payload);
      if (!e.voters) payload.Fail("malformed report on the voters");
      break;
    case kFailoverOptions:
      e.failover = FailoverOptions{payload.U32(), payload.U32(), payload.left() != 0 ? payload.U64() : 0};
      break;
    case kPlacement:
      e.placement = Placement{payload.U64(), payload.U64()};
      break;
    case kPingTime:
      e.ping_ms = static_cast<Millis>(payload.U64());
      break;
    case kFailedPrimary:
      e.failed_primary = Extensions::FailedPrimary{payload.Id(), static_cast<ReplicationOffset>(payload.U64()),
                                                   static_cast<Millis>(std::min<uint64_t>(payload.U64(), kLeaseMsMax))};
      break;
    case kMemberReport:
      e.member = MemberReport{payload.U64(), payload.U16(), payload.U16(), static_cast<Keys>(payload.U8())};
      break;
    case kSettingsReport:
      e.settings = ReadSettingsReport(payload);
      break;
    default:
      break;  // of a newer version: skipped
  }
  if (!payload.error().empty()) message.Fail(payload.error());
}

}  // namespace tessera::cluster
