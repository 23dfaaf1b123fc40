#include "server/store/section.h"

#include "server/store/hash.h"

namespace tessera::store {

uint64_t Section::DigestOf(std::string_view item) { return XXH3_64bits(item.data(), item.size()); }

}  // namespace tessera::store
