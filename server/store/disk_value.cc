#include "server/store/disk_value.h"

#include <algorithm>

#include "server/store/check.h"
#include "server/store/compressed_values.h"

namespace tessera::store {

DiskValue::DiskValue(EntryRef entry) {
  const CompressedValues::Payload payload(entry);
  disk_ = payload.codec->owner->disk();
  ForEachRecord(payload.frame, [this](RecordId id) {
    disk_->Hold(id);
    pieces_.push_back({id, nullptr});
  });
}

DiskValue::~DiskValue() {
  for (const Piece& piece : pieces_) disk_->Release(piece.id);
}

bool DiskValue::ReadAhead(EntryRef entry) {
  const CompressedValues::Payload payload(entry);
  bool has_ended = true;
  ForEachRecord(payload.frame, [&](RecordId id) { has_ended &= payload.codec->owner->disk()->ReadAhead(id); });
  return has_ended;
}

void DiskValue::StartReading(ReadPriority priority) {
  for (Piece& piece : pieces_) piece.read = disk_->Read(piece.id, priority);
}

bool DiskValue::IsValueOf(EntryRef entry) const {
  return memcmp(CompressedValues::Payload(entry).frame.data(), &pieces_.front().id, sizeof(RecordId)) == 0;
}

bool DiskValue::is_pending() const {
  return std::ranges::any_of(pieces_, [](const Piece& piece) { return piece.read->is_pending; }) &&
         !disk_->reads_hang();
}

void DiskValue::Await() {
  for (const Piece& piece : pieces_)
    if (piece.read->is_pending) disk_->Await(*piece.read);
}

std::string_view DiskValue::error() const {
  for (const Piece& piece : pieces_) {
    if (piece.read->is_pending) return kValueDiskHangsError;
    if (!piece.read->error.empty()) return piece.read->error;
  }
  return {};
}

std::string DiskValue::Bytes() const {
  STORE_CHECK(error().empty());
  std::string bytes;
  bytes.reserve(pieces_.size() * pieces_.front().read->bytes.size());
  for (const Piece& piece : pieces_) {
    bytes.append(piece.read->bytes.data(), piece.read->bytes.size());
    disk_->OnUsed(*piece.read);
  }
  return bytes;
}

}  // namespace tessera::store
