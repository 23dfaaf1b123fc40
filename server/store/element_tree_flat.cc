// A tree as one string, which never leaves the process. It keeps the leaves, so the elements keep their order.
//   varint seed, u8 limited, varint elements
//   for each leaf: varint order key, varint elements, varint bytes, the bytes
#include "server/store/element_tree.h"
#include "server/store/entry_block.h"

namespace tessera::store {

void ElementTree::Flatten(std::string& out) const {
  const auto append = [&out](uint64_t number) {
    uint8_t bytes[10];
    out.append(bytes, WriteVarint(bytes, number));
  };
  append(seed_);
  append(limited_);
  append(count());
  for (uint64_t rank = 0; rank < count();) {
    Path path;
    DescendByRank(path, rank);
    append(KeyOfLeaf(path));
    append(path.leaf->count);
    append(path.leaf->used);
    out.append(reinterpret_cast<const char*>(path.leaf->data()), path.leaf->used);
    rank += path.leaf->count;
  }
}

std::string_view ElementTree::Restore(std::string_view flat) {
  const auto* next = reinterpret_cast<const uint8_t*>(flat.data());
  const uint8_t* const end = next + flat.size();
  const auto take = [&next] {
    size_t number = 0;
    next = ReadVarint(next, &number);
    return number;
  };
  seed_ = static_cast<uint32_t>(take());
  limited_ = take() != 0;
  for (const uint64_t total = take(); count() < total;) {
    const uint64_t key = take(), elements = take(), bytes = take();
    AppendLeaf({reinterpret_cast<const char*>(next), bytes}, static_cast<uint32_t>(elements), key);
    next += bytes;
  }
  return flat.substr(flat.size() - static_cast<size_t>(end - next));
}

}  // namespace tessera::store
