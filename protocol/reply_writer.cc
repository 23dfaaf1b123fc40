#include "protocol/reply_writer.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace tessera::protocol {

void ReplyWriter::Line(char type, std::string_view text) {
  while (!text.empty() && (text.back() == '\r' || text.back() == '\n')) text.remove_suffix(1);
  char* const start = out_->Reserve(text.size() + 3);
  *start = type;
  char* p =
      std::transform(text.begin(), text.end(), start + 1, [](char c) { return c == '\r' || c == '\n' ? ' ' : c; });
  *p++ = '\r';
  *p++ = '\n';
  out_->Commit(static_cast<size_t>(p - start));
}

[[gnu::flatten]] void ReplyWriter::SimpleString(std::string_view text) {
  if (sink_ != nullptr) return sink_->SimpleString(text);
  Line('+', text);
}

[[gnu::noinline]] void ReplyWriter::BulkKept(std::string_view bytes, const OutputBuffer::Keeper& keeper) {
  if (sink_ != nullptr) {
    sink_->Bulk(bytes);
    return keeper.release(keeper.keeper, keeper.what);
  }
  Header('$', static_cast<int64_t>(bytes.size()));
  out_->AppendKept(bytes, keeper);
  out_->Append("\r\n");
}

// The code is the first word as the client reads it: line ends are sent as spaces.
[[gnu::noinline]] void ReplyWriter::Error(std::string_view text) {
  Error(text, text.substr(0, text.find_first_of(" \r\n")));
}

[[gnu::noinline]] void ReplyWriter::Error(std::string_view text, std::string_view code) {
  if (sink_ != nullptr) {
    sink_->Error(text);
  } else {
    Line('-', text);
  }
  ++error_count_;
  error_code_length_ = static_cast<uint8_t>(code.copy(error_code_, sizeof(error_code_)));
}

void ReplyWriter::EndArrayBehind(std::string_view first, const Deferred& at, int64_t n) {
  if (sink_ != nullptr) return sink_->EndBehind(first, n);
  char header[2 * kMaxHeader + kSmallFirst + 2];
  char* p = PutHeader(header, '$', static_cast<int64_t>(first.size()));
  p += first.copy(p, kSmallFirst);
  *p++ = '\r';
  *p++ = '\n';
  p = PutHeader(p, '*', n);
  out_->InsertAt(at, {header, static_cast<size_t>(p - header)});
}

void ReplyWriter::Double(double value) {
  char digits[kMaxDoubleChars];
  Double(value, {digits, WriteDouble(value, digits)});
}

void ReplyWriter::Double(double value, std::string_view digits) {
  if (version_ == 2) return Bulk(digits);
  if (sink_ != nullptr) return sink_->Double(value);
  Line(',', digits);
}

void ReplyWriter::BigNumber(std::string_view digits) {
  if (version_ == 2) return Bulk(digits);
  if (sink_ != nullptr) return sink_->BigNumber(digits);
  Line('(', digits);
}

void ReplyWriter::Bool(bool value) {
  if (version_ == 2) return Integer(value ? 1 : 0);
  if (sink_ != nullptr) return sink_->Bool(value);
  out_->Append(value ? "#t\r\n" : "#f\r\n");
}

void ReplyWriter::Verbatim(std::string_view format, std::string_view text) {
  if (version_ == 2) return Bulk(text);
  if (sink_ != nullptr) return sink_->Verbatim(format, text);
  Header('=', static_cast<int64_t>(text.size() + 4));
  out_->Append(format.substr(0, 3));
  out_->Append(":");
  out_->Append(text);
  out_->Append("\r\n");
}

namespace {

// The bytes come from a ReplyWriter, so nothing is checked.
void PassToSink(std::string_view bytes, ReplySink& sink) {
  const auto take = [&bytes](size_t length) { return std::exchange(bytes, bytes.substr(length + 2)).substr(0, length); };
  while (!bytes.empty()) {
    const char type = bytes[0];
    const std::string_view line = take(bytes.find('\r')).substr(1);
    const int64_t number = ParseInt64(line).value_or(-1);
    if (type == '+') {
      sink.SimpleString(line);
    } else if (type == '-') {
      sink.Error(line);
    } else if (type == ':') {
      sink.Integer(number);
    } else if (type == ',') {
      sink.Double(std::strtod(line.data(), nullptr));
    } else if (type == '(') {
      sink.BigNumber(line);
    } else if (type == '#') {
      sink.Bool(line == "t");
    } else if (number < 0) {
      sink.Null();
    } else if (type == '$' || type == '=') {
      const std::string_view text = take(static_cast<size_t>(number));
      type == '$' ? sink.Bulk(text) : sink.Verbatim(text.substr(0, 3), text.substr(4));
    } else {
      sink.Begin(static_cast<Aggregate>(std::string_view("*%~>|").find(type)), number);
    }
  }
}

}  // namespace

void ReplyWriter::Splice(ReplyWriter& other) {
  sink_ != nullptr ? PassToSink(other.out_->TakeAll(), *sink_) : out_->Splice(*other.out_);
  if (other.error_count_ == 0) return;
  error_count_ += std::exchange(other.error_count_, 0);
  error_code_length_ = static_cast<uint8_t>(other.last_error_code().copy(error_code_, sizeof error_code_));
}

}  // namespace tessera::protocol
