#include "server/store/section.h"

#include "server/store/hash.h"

namespace tessera::store {

uint64_t Section::DigestOf(std::string_view item) { return XXH3_64bits(item.data(), item.size()); }

void Section::Fill() const {
  items_ = std::exchange(source_, nullptr)();
  for (const std::string& item : items_) digest_ += DigestOf(item);
}

}  // namespace tessera::store
