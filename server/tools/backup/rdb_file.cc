#include "server/tools/backup/rdb_file.h"

#include <fmt/format.h>
#include <openssl/evp.h>

#include <algorithm>
#include <utility>

#include "persistence/crc64.h"
#include "persistence/files/posix_file_system.h"

namespace tessera::tools {
namespace {

constexpr size_t kFileChunkBytes = 256 << 10;

// Copies an RDB file without some of its records, and gives the copy its own CRC.
class RdbCopy {
 public:
  RdbCopy(persistence::File& from, std::string path) : from_(from), to_(std::move(path)) {}

  // Ranges must come in ascending order.
  Error LeaveOut(uint64_t begin, uint64_t end) {
    while (position_ < begin) {
      const size_t used = buffer_.size(), size = std::min<uint64_t>(begin - position_, kFileChunkBytes);
      buffer_.resize(used + size);
      const auto read = from_.ReadAt(position_, std::span(buffer_).subspan(used));
      if (!read.ok()) return read.status().text();
      position_ += size;
      if (buffer_.size() >= kFileChunkBytes) Write();
    }
    position_ = end;
    return {};
  }

  Error Finish(uint64_t source_bytes, WrittenFile& copy) {
    if (Error error = LeaveOut(source_bytes - persistence::kCrc64Bytes, source_bytes)) return error;
    Write();
    for (size_t i = 0; i < persistence::kCrc64Bytes; ++i) buffer_.push_back(static_cast<char>(crc_ >> (8 * i)));
    to_.Append(buffer_);
    return to_.Finish(copy);
  }

 private:
  void Write() {
    crc_ = persistence::Crc64(crc_, buffer_);
    to_.Append(buffer_);
    buffer_.clear();
  }

  persistence::File& from_;
  FileWriter to_;
  std::string buffer_;
  uint64_t position_ = 0, crc_ = 0;
};

}  // namespace

Sha256::Sha256() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr);
}

void Sha256::Add(std::string_view bytes) { EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()); }

std::string Sha256::Finish() {
  unsigned char digest[32] = {};
  EVP_DigestFinal_ex(context_.get(), digest, nullptr);
  std::string text;
  for (const unsigned char byte : digest) text += fmt::format("{:02x}", byte);
  return text;
}

FileWriter::FileWriter(std::string path) : path_(std::move(path)) {
  auto opened = persistence::PosixFileSystem().Open(path_, persistence::OpenMode::kCreateSecret);
  if (opened.ok())
    file_ = std::move(*opened);
  else
    status_ = opened.status();
}

bool FileWriter::Append(std::string_view bytes) {
  if (!status_.ok()) return false;
  sha256_.Add(bytes);
  bytes_ += bytes.size();
  status_ = file_->Append(bytes);
  return status_.ok();
}

Error FileWriter::Finish(WrittenFile& file) {
  if (status_.ok()) status_ = file_->Sync();
  file.path = path_;
  file.sha256 = sha256_.Finish();
  file.bytes = bytes_;
  return status_.text();
}

Error ScanRdb(FileReader& file, const RdbScan& scan) {
  using persistence::RdbRead;
  constexpr uint64_t kEndMarkBytes = 40;  // `redis-cli --rdb -` leaves the end mark of the transfer in its output
  const std::string& path = file.path();
  if (const persistence::Status status = file.Open(); !status.ok()) return status.text();
  persistence::RdbReader reader({.skim = scan.skim});
  std::string chunk(kFileChunkBytes, '\0');
  while (true) {
    const RdbRead next = reader.Next(&scan.values);
    if (next == RdbRead::kError) return fmt::format("{}: {}", path, reader.error().ToText());
    if (next == RdbRead::kRecord) {
      if (Error error = scan.on_record(reader)) return error;
      continue;
    }
    const auto read = file.Read(chunk);
    if (!read.ok()) return read.status().text();
    const std::string_view bytes(chunk.data(), *read);
    if (scan.on_bytes) scan.on_bytes(bytes);
    if (next == RdbRead::kEnd) {
      const std::string rest = std::string(reader.Rest()).append(bytes);
      if (rest.empty() || (rest.size() == kEndMarkBytes && rest.find('\n') == rest.npos)) return {};
      return fmt::format("{}: data follows the end of the RDB. An append-only file cannot be restored", path);
    }
    if (bytes.empty()) return fmt::format("{}: {}", path, reader.CutShort().ToText());
    reader.Feed(bytes);
  }
}

Error FilterRdb(WrittenFile& file, const std::function<bool(const RdbRecord&)>& keep) {
  persistence::PosixFileSystem files;
  const auto source = files.Open(file.path, persistence::OpenMode::kRead);
  if (!source.ok()) return source.status().text();
  WrittenFile filtered = {.path = file.path + ".filtered"};
  RdbCopy copy(**source, filtered.path);
  const auto on_record = [&](const persistence::RdbReader& reader) -> Error {
    const RdbRecord& record = reader.record();
    // The filtered data does not match the replication history.
    const bool names_history = record.kind == RdbRecord::Kind::kAux && record.name == "repl-id";
    if (names_history || (IsKey(record) && !keep(record))) return copy.LeaveOut(record.offset, reader.offset());
    filtered.keys += IsKey(record) ? 1 : 0;
    return {};
  };
  AnyModule values;
  FileReader unfiltered(file.path);
  if (Error error = ScanRdb(unfiltered, {.values = values, .on_record = on_record, .skim = true})) return error;
  if (Error error = copy.Finish(file.bytes, filtered)) return error;
  const persistence::Status renamed = files.Rename(filtered.path, file.path);
  filtered.path = file.path;
  file = filtered;
  return renamed.text();
}

}  // namespace tessera::tools
