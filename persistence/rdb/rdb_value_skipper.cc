#include "persistence/rdb/rdb_value_skipper.h"

#include "persistence/rdb/rdb_array.h"
#include "persistence/rdb/rdb_format.h"

namespace tessera::persistence {
namespace {

// l length, s string, 8 and x so many bytes (x: 16), t score as text, e element of an array; (...) a length, and as
// many times what is inside; [...) the same with the head of an array.
std::string_view GrammarOf(uint8_t type) {
  switch (type) {
    case kRdbTypeList:
    case kRdbTypeSet:
    case kRdbTypeListQuicklist:
      return "(s)";
    case kRdbTypeZsetText:
      return "(st)";
    case kRdbTypeHash:
      return "(ss)";
    case kRdbTypeZset:
      return "(s8)";
    case kRdbTypeListQuicklist2:
      return "(ls)";
    case kRdbTypeHashExpiryPreGa:
      return "(lss)";
    case kRdbTypeHashExpiry:
      return "8(lss)";
    case kRdbTypeSetExpiry:
      return "8(ls)";
    case kRdbTypeSetListpackExpiry:
    case kRdbTypeHashListpackExpiry:
      return "8s";
    case kRdbTypeStream1:
      return "(ss)lll(sll(x8l)(s8(x)))";
    case kRdbTypeStream2:
      return "(ss)llllllll(slll(x8l)(s8(x)))";
    case kRdbTypeStream3:
      return "(ss)llllllll(slll(x8l)(s88(x)))";
    case kRdbTypeStream4:
      return "(ss)llllllll(slll(x8l)(s88(x)))ll(s(sll))ll";
    case kRdbTypeStream5:
      return "(ss)llllllll(slll(x8l)(s88(x))(x))ll(s(sll))ll";
    case kRdbTypeHashExpiryValkey:
      return "(ss8)";
    case kRdbTypeArray:
      return "[le)";
  }
  return "s";  // a string, or all in one blob
}

}  // namespace

void RdbValueSkipper::Start(uint8_t type) {
  grammar_ = GrammarOf(type);
  at_ = bytes_ = 0;
  loops_.clear();
}

RdbGot RdbValueSkipper::Skip(RdbCursor& cursor) {
  while (true) {
    cursor.Pass(&bytes_);
    if (bytes_ > 0) return RdbGot::kNeedMore;
    if (at_ == grammar_.size()) return RdbGot::kOk;
    const size_t begin = cursor.position();
    if (RdbGot got = Step(cursor); got != RdbGot::kOk) {
      cursor.Seek(begin);
      return got;
    }
  }
}

RdbGot RdbValueSkipper::Step(RdbCursor& cursor) {
  RdbString string;
  uint64_t number;
  uint8_t byte;
  ArrayInfo array;
  switch (grammar_[at_]) {
    case 'l':
      if (RdbGot got = cursor.Length(&number); got != RdbGot::kOk) return got;
      break;
    case 's':
      if (RdbGot got = cursor.StringHead(&string, &bytes_); got != RdbGot::kOk) {
        bytes_ = 0;
        return got;
      }
      break;
    case '8':
      bytes_ = 8;
      break;
    case 'x':
      bytes_ = 16;
      break;
    case 't':
      if (RdbGot got = cursor.Byte(&byte); got != RdbGot::kOk) return got;
      bytes_ = byte < 253 ? byte : 0;
      break;
    case 'e':
      if (RdbGot got = cursor.Byte(&byte); got != RdbGot::kOk) return got;
      if (byte == kElementInteger || byte == kElementDouble) {
        bytes_ = 8;
      } else if (RdbGot got = cursor.StringHead(&string, &bytes_); got != RdbGot::kOk) {
        bytes_ = 0;
        return got;
      }
      break;
    case '[':
      if (RdbGot got = ReadArrayHead(cursor, &array); got != RdbGot::kOk) return got;
      loops_.push_back({at_, array.count + 1});
      EndOfRound();
      return RdbGot::kOk;
    case '(':
      if (RdbGot got = cursor.Length(&number); got != RdbGot::kOk) return got;
      loops_.push_back({at_, number + 1});
      EndOfRound();
      return RdbGot::kOk;
    case ')':
      EndOfRound();
      return RdbGot::kOk;
  }
  ++at_;
  return RdbGot::kOk;
}

void RdbValueSkipper::EndOfRound() {
  Loop& loop = loops_.back();
  at_ = loop.begin + 1;
  if (--loop.left > 0) return;
  for (int open = 1; open > 0; ++at_) open += grammar_[at_] == '(' ? 1 : grammar_[at_] == ')' ? -1 : 0;
  loops_.pop_back();
}

}  // namespace tessera::persistence
