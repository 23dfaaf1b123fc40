// The items of a module value in RDB order, as a queue. A type appends them to save a value, and takes them to load
// one.
//
// Taking an item that is missing or of another kind returns zero or nothing, and ok() is false from then on. A loader
// can therefore read a whole header and check once. Counts from the payload must not be trusted: compare them with
// size(), or stop the loop when ok() is false.
#pragma once

#include <cstdint>
#include <deque>
#include <string>

#include "persistence/rdb/snapshot_visitor.h"
#include "server/store/paged_bytes.h"

namespace tessera {

class ModulePayload {
 public:
  // Redis writes signed numbers as unsigned ones with the same bits.
  void AddUnsigned(uint64_t value) { AddNumber(Kind::kInteger, value); }
  void AddDouble(double value);
  void AddString(std::string value);
  void AddBytes(const store::PagedBytes& value);  // a string item, in O(1)
  // For saving a string item of `total` bytes that is produced in steps. The payload must be empty, and each piece but
  // the last must have persistence::kModulePieceBytes.
  void AddStringPiece(std::string piece, uint64_t total);

  uint64_t TakeUnsigned() { return TakeNumber(Kind::kInteger); }
  double TakeDouble();
  std::string TakeString();
  store::PagedBytes TakeBytes();  // a string item; a long one is not copied

  // For fields that a loader does not need and whose number varies.
  size_t NumbersBeforeNextString() const;
  void SkipNumber() { TakeNumber(NextIs(Kind::kDouble) ? Kind::kDouble : Kind::kInteger); }

  bool ok() const { return ok_; }
  size_t size() const { return kinds_.size(); }
  bool empty() const { return kinds_.empty(); }

  // Appends what a reader has found.
  void Add(const persistence::ModuleItem& item);
  // Takes the first item, or the next piece of it, and passes it to the visitor. Returns about how many bytes that was.
  size_t WriteNext(persistence::SnapshotVisitor& visitor);

 private:
  enum class Kind : uint8_t { kInteger, kFloat, kDouble, kString, kBytes };
  void AddNumber(Kind kind, uint64_t bits);
  uint64_t TakeNumber(Kind kind);
  bool NextIs(Kind kind) const { return ok_ && !empty() && kinds_.front() == kind; }
  // Removes the first item's kind if it is this one, and fails otherwise.
  bool TakeKind(Kind kind);

  // A queue per kind keeps a payload of many small numbers small.
  std::deque<Kind> kinds_;
  std::deque<uint64_t> numbers_;
  std::deque<std::string> strings_;
  std::deque<store::PagedBytes> bytes_;
  uint64_t written_ = 0;       // of the first item, if it is a long string
  uint64_t pieces_total_ = 0;  // not 0 while the first item comes from AddStringPiece
  bool ok_ = true;
};

}  // namespace tessera
