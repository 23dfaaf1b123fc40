#include "persistence/rdb/rdb_decompressor.h"

#include <lz4frame.h>
#include <zstd.h>

#include <span>

#include "fmt/format.h"
#include "protocol/split_args.h"

namespace tessera::persistence {

class RdbDecompressor::Codec {
 public:
  struct Progress {
    size_t consumed = 0, produced = 0;
    bool finished = false;
    std::string_view error;
  };
  virtual ~Codec() = default;
  virtual Progress Decompress(std::string_view in, std::span<char> out) = 0;
};

namespace {

constexpr size_t kEnvelopeBytes = 7;
constexpr size_t kFrameMagicBytes = 4;
constexpr size_t kOutputChunkBytes = 128 << 10;
constexpr int kZstdWindowLogMax = 27;  // what the highest compression level needs
constexpr std::string_view kLz4Magic = "\x04\x22\x4d\x18";
constexpr std::string_view kZstdMagic = "\x28\xb5\x2f\xfd";

class Lz4Codec final : public RdbDecompressor::Codec {
 public:
  Lz4Codec() {
    LZ4F_dctx* context = nullptr;
    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)) == 0) context_.reset(context);
  }

  Progress Decompress(std::string_view in, std::span<char> out) override {
    if (context_ == nullptr) return {.error = "out of memory"};
    size_t consumed = in.size(), produced = out.size();
    const size_t result = LZ4F_decompress(context_.get(), out.data(), &produced, in.data(), &consumed, nullptr);
    if (LZ4F_isError(result) != 0) return {.error = LZ4F_getErrorName(result)};
    return {.consumed = consumed, .produced = produced, .finished = result == 0};
  }

 private:
  std::unique_ptr<LZ4F_dctx, decltype(&LZ4F_freeDecompressionContext)> context_{nullptr, LZ4F_freeDecompressionContext};
};

class ZstdCodec final : public RdbDecompressor::Codec {
 public:
  ZstdCodec() {
    if (context_ != nullptr) ZSTD_DCtx_setParameter(context_.get(), ZSTD_d_windowLogMax, kZstdWindowLogMax);
  }

  Progress Decompress(std::string_view in, std::span<char> out) override {
    if (context_ == nullptr) return {.error = "out of memory"};
    // The library reports an error after several calls without progress.
    if (in.empty() && !output_pending_) return {};
    ZSTD_inBuffer input = {.src = in.data(), .size = in.size(), .pos = 0};
    ZSTD_outBuffer output = {.dst = out.data(), .size = out.size(), .pos = 0};
    const size_t result = ZSTD_decompressStream(context_.get(), &output, &input);
    if (ZSTD_isError(result) != 0) return {.error = ZSTD_getErrorName(result)};
    output_pending_ = output.pos == output.size;
    return {.consumed = input.pos, .produced = output.pos, .finished = result == 0};
  }

 private:
  std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context_{ZSTD_createDCtx(), ZSTD_freeDCtx};
  bool output_pending_ = false;
};

}  // namespace

RdbDecompressor::RdbDecompressor() : chunk_(kOutputChunkBytes, '\0') {}
RdbDecompressor::~RdbDecompressor() = default;

void RdbDecompressor::Feed(std::string_view bytes) {
  if (position_ >= input_.size() / 2) {  // keeps the cost of moving the rest linear
    input_.erase(0, position_);
    dropped_ += position_;
    position_ = 0;
  }
  input_.append(bytes);
}

RdbGot RdbDecompressor::ReadEnvelope() {
  if (input_.size() < kEnvelopeBytes + kFrameMagicBytes) return RdbGot::kNeedMore;
  const std::string_view head = std::string_view(input_).substr(0, kEnvelopeBytes + kFrameMagicBytes);
  const bool is_rdb_of_version_1 = head[3] == 1 && head[5] == 0 && head[6] == 1;
  if (is_rdb_of_version_1 && head.ends_with(kLz4Magic)) codec_ = std::make_unique<Lz4Codec>();
  if (is_rdb_of_version_1 && head.ends_with(kZstdMagic)) codec_ = std::make_unique<ZstdCodec>();
  if (codec_ == nullptr) {
    error_ = fmt::format("the file is compressed in an unknown way (it begins with {})", protocol::Quoted(head));
    return RdbGot::kBad;
  }
  position_ = kEnvelopeBytes;
  return RdbGot::kOk;
}

RdbGot RdbDecompressor::Read(std::string* out) {
  if (codec_ == nullptr) {
    if (const RdbGot got = ReadEnvelope(); got != RdbGot::kOk) return got;
  }
  while (true) {
    const Codec::Progress progress = codec_->Decompress(Rest(), chunk_);
    if (!progress.error.empty()) {
      error_ = fmt::format("cannot decompress the file after its byte {}: {}", offset(), progress.error);
      return RdbGot::kBad;
    }
    position_ += progress.consumed;
    finished_ = progress.finished;
    out->append(chunk_.data(), progress.produced);
    if (progress.produced > 0 || finished_) return RdbGot::kOk;
    if (progress.consumed == 0 || Rest().empty()) return RdbGot::kNeedMore;
  }
}

}  // namespace tessera::persistence
