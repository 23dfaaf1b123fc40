// Replies as RESP2 or RESP3 bytes, appended straight to a connection's output. A handler names what it answers (a map,
// a double, a null); what that looks like in the client's protocol version is decided here.
//
// Aggregates are announced with their length and followed by their elements: Map(2) wants four more values. When the
// length is known only afterwards, Defer() marks the place and EndArray/EndMap/EndSet put the header there.
//
// A writer may hand its values to a ReplySink instead.
#pragma once

#include <cstdint>
#include <cstring>
#include <string_view>

#include "protocol/number.h"
#include "protocol/output_buffer.h"
#include "protocol/reply_sink.h"

namespace tessera::protocol {

// Does not own the buffer. Cheap to make, but usually lives with its connection, since the error count does.
class ReplyWriter {
 public:
  using Deferred = OutputBuffer::Mark;

  explicit ReplyWriter(OutputBuffer* out, int version = 2) : out_(out), version_(version) {}
  // Everything goes to `sink`; nothing is written.
  explicit ReplyWriter(ReplySink* sink, int version = 2) : out_(nullptr), sink_(sink), version_(version) {}

  // 2 or 3.
  int version() const { return version_; }
  void set_version(int version) { version_ = version; }

  void Ok() {
    if (sink_ != nullptr) [[unlikely]]
      return sink_->SimpleString("OK");
    out_->Append("+OK\r\n");
  }
  void SimpleString(std::string_view text);
  // The whole text with its code: "ERR syntax error". Line ends within become spaces.
  void Error(std::string_view text);
  // For a text that does not begin with a fixed word. The error counts as `code`.
  void Error(std::string_view text, std::string_view code);

  void Integer(int64_t value) {
    if (sink_ != nullptr) [[unlikely]]
      return sink_->Integer(value);
    Header(':', value);
  }
  void Bulk(std::string_view bytes) {
    if (sink_ != nullptr) [[unlikely]] {
      sink_->Bulk(bytes);
    } else if (bytes.size() <= kSmallBulk) [[likely]] {
      char* const start = out_->Reserve(bytes.size() + kMaxHeader + 2);
      char* p = PutHeader(start, '$', static_cast<int64_t>(bytes.size()));
      if (!bytes.empty()) std::memcpy(p, bytes.data(), bytes.size());
      p += bytes.size();
      *p++ = '\r';
      *p++ = '\n';
      out_->Commit(static_cast<size_t>(p - start));
    } else {
      Header('$', static_cast<int64_t>(bytes.size()));
      out_->Append(bytes);
      out_->Append("\r\n");
    }
  }
  // A long string that stays where it is until it has been sent (output_buffer.h).
  void BulkKept(std::string_view bytes, const OutputBuffer::Keeper& keeper);
  // The integer's text as a bulk string.
  void BulkInteger(int64_t value) {
    char text[kMaxIntegerChars];
    Bulk({text, WriteInt64(value, text)});
  }
  // RESP3 double; a bulk string in RESP2.
  void Double(double value);
  // The same with digits of the caller's.
  void Double(double value, std::string_view digits);
  // Decimal digits of any length; a bulk string in RESP2.
  void BigNumber(std::string_view digits);
  // RESP3 boolean; :1 or :0 in RESP2.
  void Bool(bool value);
  // `format` has three letters, "txt" or "mkd"; a bulk string in RESP2.
  void Verbatim(std::string_view format, std::string_view text);

  // RESP3 null; in RESP2 the null bulk string and the null array.
  void Null() { NullAs("$-1\r\n"); }
  void NullArray() { NullAs("*-1\r\n"); }

  void Array(int64_t n) { Begin(Aggregate::kArray, n); }
  void Map(int64_t pairs) { version_ == 2 ? Begin(Aggregate::kArray, 2 * pairs) : Begin(Aggregate::kMap, pairs); }
  void Set(int64_t n) { Begin(version_ == 2 ? Aggregate::kArray : Aggregate::kSet, n); }
  void Push(int64_t n) { Begin(version_ == 2 ? Aggregate::kArray : Aggregate::kPush, n); }
  // RESP3 only: RESP2 clients must not be sent attributes.
  void Attribute(int64_t pairs) { Begin(Aggregate::kAttribute, pairs); }

  // Deferrals nest; the innermost ends first.
  Deferred Defer() {
    if (sink_ == nullptr) [[likely]]
      return out_->End();
    sink_->BeginOpen();
    return {};
  }
  void EndArray(const Deferred& at, int64_t n) { End(at, Aggregate::kArray, n); }
  void EndMap(const Deferred& at, int64_t pairs) {
    version_ == 2 ? End(at, Aggregate::kArray, 2 * pairs) : End(at, Aggregate::kMap, pairs);
  }
  void EndSet(const Deferred& at, int64_t n) { End(at, version_ == 2 ? Aggregate::kArray : Aggregate::kSet, n); }
  // An array, and in front of it a string that is known only now: the cursor of a SCAN.
  static constexpr size_t kSmallFirst = 32;  // and not longer
  void EndArrayBehind(std::string_view first, const Deferred& at, int64_t n);

  // The place where a reply begins. Discard takes back everything written since, for CLIENT REPLY OFF and for handlers
  // that find out late.
  Deferred Here() { return sink_ == nullptr ? out_->End() : Deferred(); }
  void Discard(const Deferred& since) { sink_ == nullptr ? out_->Truncate(since) : sink_->Restart(); }

  // Takes over all that `other` has written to its buffer, in the same protocol version.
  void Splice(ReplyWriter& other);

  // How many errors were written so far, and the first word of the latest ("ERR", "WRONGTYPE"), at most 31 characters.
  uint64_t error_count() const { return error_count_; }
  std::string_view last_error_code() const { return {error_code_, error_code_length_}; }

 private:
  static constexpr size_t kSmallBulk = 1024;
  static constexpr size_t kMaxHeader = 1 + kMaxIntegerChars + 2;

  static constexpr char SignOf(Aggregate kind) { return "*%~>|"[static_cast<size_t>(kind)]; }
  void Begin(Aggregate kind, int64_t n) {
    if (sink_ != nullptr) [[unlikely]]
      return sink_->Begin(kind, n);
    Header(SignOf(kind), n);
  }
  void End(const Deferred& at, Aggregate kind, int64_t n) {
    if (sink_ != nullptr) [[unlikely]]
      return sink_->End(kind, n);
    EndHeader(at, SignOf(kind), n);
  }
  void NullAs(std::string_view version_2) {
    if (sink_ != nullptr) [[unlikely]]
      return sink_->Null();
    out_->Append(version_ == 2 ? version_2 : std::string_view("_\r\n"));
  }
  static char* PutHeader(char* p, char type, int64_t n) {
    *p++ = type;
    if (static_cast<uint64_t>(n) < 10) {
      *p++ = static_cast<char>('0' + n);
    } else if (static_cast<uint64_t>(n) < 100) {
      *p++ = static_cast<char>('0' + static_cast<uint8_t>(n) / 10);
      *p++ = static_cast<char>('0' + static_cast<uint8_t>(n) % 10);
    } else {
      p += WriteInt64(n, p);
    }
    *p++ = '\r';
    *p++ = '\n';
    return p;
  }
  void Header(char type, int64_t n) {
    char* const start = out_->Reserve(kMaxHeader);
    out_->Commit(static_cast<size_t>(PutHeader(start, type, n) - start));
  }
  void EndHeader(const Deferred& at, char type, int64_t n) {
    char header[kMaxHeader];
    out_->InsertAt(at, {header, static_cast<size_t>(PutHeader(header, type, n) - header)});
  }
  void Line(char type, std::string_view text);

  OutputBuffer* out_;
  ReplySink* sink_ = nullptr;
  int version_;
  uint64_t error_count_ = 0;
  uint8_t error_code_length_ = 0;
  char error_code_[31];
};

}  // namespace tessera::protocol
