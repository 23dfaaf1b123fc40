#include "server/store/dictionary.h"

#include <zstd.h>

#include <utility>

#include "server/store/check.h"

namespace tessera::store {

struct Dictionary::Contexts {
  std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> compressor = {nullptr, ZSTD_freeCCtx};
  std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> expander = {nullptr, ZSTD_freeDCtx};
};

Dictionary::Dictionary(std::string content) : content_(std::move(content)), contexts_(std::make_unique<Contexts>()) {}

Dictionary::~Dictionary() = default;

size_t Dictionary::MemoryBytes() const {
  return content_.size() + ZSTD_sizeof_CCtx(contexts_->compressor.get()) + ZSTD_sizeof_DCtx(contexts_->expander.get());
}

void Dictionary::AppendFrame(std::string_view plain, std::string& out) {
  auto& context = contexts_->compressor;
  if (context == nullptr) {
    context.reset(ZSTD_createCCtx());
    STORE_CHECK(context != nullptr);
    ZSTD_CCtx_setParameter(context.get(), ZSTD_c_dictIDFlag, 0);
    STORE_CHECK(!ZSTD_isError(ZSTD_CCtx_loadDictionary(context.get(), content_.data(), content_.size())));
  }
  const size_t begin = out.size();
  out.resize(begin + ZSTD_compressBound(plain.size()));
  const size_t bytes = ZSTD_compress2(context.get(), &out[begin], out.size() - begin, plain.data(), plain.size());
  STORE_CHECK(!ZSTD_isError(bytes));
  out.resize(begin + bytes);
}

void Dictionary::StopCompressing() { contexts_->compressor.reset(); }

std::string Dictionary::Expand(std::string_view frame) {
  auto& context = contexts_->expander;
  if (context == nullptr) {
    context.reset(ZSTD_createDCtx());
    STORE_CHECK(context != nullptr &&
                !ZSTD_isError(ZSTD_DCtx_loadDictionary(context.get(), content_.data(), content_.size())));
  }
  std::string plain(ZSTD_getFrameContentSize(frame.data(), frame.size()), '\0');
  STORE_CHECK(ZSTD_decompressDCtx(context.get(), plain.data(), plain.size(), frame.data(), frame.size()) ==
              plain.size());
  return plain;
}

}  // namespace tessera::store
