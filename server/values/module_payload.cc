#include "server/values/module_payload.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "persistence/rdb/module_io.h"

namespace tessera {
namespace {

using ItemKind = persistence::ModuleItem::Kind;

template <typename T>
T TakeFront(std::deque<T>& queue) {
  T front = std::move(queue.front());
  queue.pop_front();
  return front;
}

}  // namespace

void ModulePayload::AddNumber(Kind kind, uint64_t bits) {
  kinds_.push_back(kind);
  numbers_.push_back(bits);
}

void ModulePayload::AddDouble(double value) { AddNumber(Kind::kDouble, std::bit_cast<uint64_t>(value)); }

void ModulePayload::AddString(std::string value) {
  kinds_.push_back(Kind::kString);
  strings_.push_back(std::move(value));
}

void ModulePayload::AddBytes(const store::PagedBytes& value) {
  kinds_.push_back(Kind::kBytes);
  bytes_.push_back(value);
}

void ModulePayload::AddStringPiece(std::string piece, uint64_t total) {
  pieces_total_ = total;
  AddString(std::move(piece));
}

bool ModulePayload::TakeKind(Kind kind) {
  ok_ = NextIs(kind);
  if (ok_) kinds_.pop_front();
  return ok_;
}

uint64_t ModulePayload::TakeNumber(Kind kind) { return TakeKind(kind) ? TakeFront(numbers_) : 0; }

double ModulePayload::TakeDouble() { return std::bit_cast<double>(TakeNumber(Kind::kDouble)); }

std::string ModulePayload::TakeString() {
  if (!NextIs(Kind::kBytes)) return TakeKind(Kind::kString) ? TakeFront(strings_) : std::string();
  const store::PagedBytes bytes = TakeBytes();
  return bytes.Read(0, bytes.size());
}

store::PagedBytes ModulePayload::TakeBytes() {
  if (!NextIs(Kind::kString)) return TakeKind(Kind::kBytes) ? TakeFront(bytes_) : store::PagedBytes();
  const std::string text = TakeString();
  store::PagedBytes bytes(text.size());
  bytes.Write(0, text);
  return bytes;
}

size_t ModulePayload::NumbersBeforeNextString() const {
  const auto is_string = [](Kind kind) { return kind == Kind::kString || kind == Kind::kBytes; };
  return static_cast<size_t>(std::ranges::find_if(kinds_, is_string) - kinds_.begin());
}

void ModulePayload::Add(const persistence::ModuleItem& item) {
  switch (item.kind) {
    case ItemKind::kSigned:
    case ItemKind::kUnsigned:
      return AddNumber(Kind::kInteger, item.number);
    case ItemKind::kFloat:
      return AddNumber(Kind::kFloat, item.number);
    case ItemKind::kDouble:
      return AddNumber(Kind::kDouble, item.number);
    case ItemKind::kString:
      if (item.piece.size() == item.number) return AddString(std::string(item.piece));
      if (item.offset == 0) AddBytes(store::PagedBytes(item.number));
      return bytes_.back().Write(item.offset, item.piece);
  }
}

size_t ModulePayload::WriteNext(persistence::SnapshotVisitor& visitor) {
  constexpr size_t kItemBytes = 16;
  const Kind kind = kinds_.front();
  if (kind != Kind::kString && kind != Kind::kBytes) {
    const ItemKind real = kind == Kind::kFloat ? ItemKind::kFloat : ItemKind::kDouble;
    visitor.ModulePart({.kind = kind == Kind::kInteger ? ItemKind::kUnsigned : real, .number = TakeNumber(kind)});
    return kItemBytes;
  }
  if (pieces_total_ != 0) {
    const std::string piece = TakeString();
    visitor.ModulePart({ItemKind::kString, pieces_total_, piece, written_});
    written_ += piece.size();
    if (written_ == pieces_total_) written_ = pieces_total_ = 0;
    return kItemBytes + piece.size();
  }
  const bool paged = kind == Kind::kBytes;
  const uint64_t total = paged ? bytes_.front().size() : strings_.front().size();
  const uint64_t count = std::min(total - written_, persistence::kModulePieceBytes);
  const std::string copy = paged ? bytes_.front().Read(written_, count) : std::string();
  const std::string_view piece = paged ? copy : std::string_view(strings_.front()).substr(written_, count);
  visitor.ModulePart({ItemKind::kString, total, piece, written_});
  written_ += count;
  if (written_ == total) {
    written_ = 0;
    kinds_.pop_front();
    paged ? bytes_.pop_front() : strings_.pop_front();
  }
  return kItemBytes + count;
}

}  // namespace tessera
