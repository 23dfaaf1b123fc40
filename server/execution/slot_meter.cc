#include "server/execution/slot_meter.h"

#include <utility>

#include "protocol/request_writer.h"
#include "server/execution/execution_unit.h"
#include "server/records/key_usage.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr std::string_view kMultiRequest[] = {"MULTI"};

uint64_t ReceivedBytes(const Session& session, SlotMeter::Request request) {
  if (!session.inline_request) return protocol::RequestBytes(request);
  uint64_t bytes = 1;  // a space follows each word but the last, which has CR LF
  for (const std::string_view word : request) bytes += word.size() + 1;
  return bytes;
}

}  // namespace

int SlotMeter::SlotOf(const CommandRow& row, Request request) {
  const RequestKeys& keys = request_keys_.Find(row, request);
  return keys.empty() ? -1 : keyspace_.SlotOf(keys.front().name);
}

void SlotMeter::OnQueued(Session& session, const CommandRow& row, Request request) {
  const int slot = SlotOf(row, request);
  if (slot < 0) return;
  session.transaction.slot = slot;
  usage_.slots[slot].bytes_in += ReceivedBytes(session, request);
}

void SlotMeter::OnTransactionStep(int slot, size_t reply_bytes) {
  transaction_slot_ = slot;
  if (slot >= 0) usage_.slots[slot].bytes_out += reply_bytes;
}

void SlotMeter::OnExecuted(const Session& session, const CommandRow& row, Request request, int64_t duration_us,
                           size_t reply_bytes) {
  if (unit_.nested()) return;
  const bool exec = row.has(kEndsTransaction);
  const int transaction_slot = std::exchange(transaction_slot_, -1);
  last_slot_ = exec ? transaction_slot : SlotOf(row, request);
  if (last_slot_ < 0) return;
  usage_.slots[last_slot_] +=
      {.us = static_cast<uint64_t>(duration_us),
       .bytes_in = ReceivedBytes(session, request) + (exec ? protocol::RequestBytes(kMultiRequest) : 0),
       .bytes_out = reply_bytes};
}

void SlotMeter::OnPropagated(int64_t bytes) {
  const int slot = std::exchange(last_slot_, -1);
  if (slot >= 0 && bytes > 0) usage_.slots[slot].bytes_out += static_cast<uint64_t>(bytes) * usage_.replica_count();
}

}  // namespace tessera
