// The stored form of JSON values.
//
//   slot  = canonical text of at most kInlineBytesMax bytes  |  link
//   link  = a zero byte and the address of a Node: a LongString, or a Container (container.h)
//   entry = slot (in an array)  |  "name": slot (in an object)
//
// Small values are text because that is compact and is what clients ask for. Text never contains a zero byte or a link.
// Nodes count their holders and are changed only by a sole holder, so copies may be used on other threads.
#pragma once

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "server/base/holders.h"

namespace tessera::json {

inline constexpr size_t kInlineBytesMax = 2048;
inline constexpr size_t kLinkBytes = 1 + sizeof(void*);

// Sums over a value and everything in it.
struct Totals {
  uint64_t text_bytes = 0, memory_bytes = 0, blocks = 0;

  void operator+=(const Totals& other) {
    text_bytes += other.text_bytes;
    memory_bytes += other.memory_bytes;
    blocks += other.blocks;
  }
  void operator-=(const Totals& other) { *this += {-other.text_bytes, -other.memory_bytes, -other.blocks}; }
};

struct Node {
  Holders holders;
  bool is_string = false;
};

// The header of a block from malloc. The quoted text follows it.
struct LongString : Node {
  size_t text_bytes = 0, unquoted_bytes = 0;

  static LongString* Create(std::string_view quoted);
  // Takes over the caller's reference, and returns one.
  static LongString* Append(LongString* string, std::string_view quoted);
  std::string_view text() const { return {reinterpret_cast<const char*>(this + 1), text_bytes}; }
};

// The node that a slot or an entry links to, or null.
inline Node* LinkIn(std::string_view entry) {
  Node* node = nullptr;
  if (entry.size() >= kLinkBytes && entry[entry.size() - kLinkBytes] == '\0')
    std::memcpy(&node, entry.data() + entry.size() - sizeof(void*), sizeof(void*));
  return node;
}

inline std::string LinkTo(const Node* node) {
  std::string link(kLinkBytes, '\0');
  std::memcpy(&link[1], &node, sizeof(void*));
  return link;
}

// Both accept null.
inline void Hold(Node* node) {
  if (node != nullptr) node->holders.Add();
}
void Release(Node* node);

Totals TotalsOf(const Node& node);
// Without the memory of the entry's own bytes.
Totals TotalsOf(std::string_view entry);

void* Allocate(size_t bytes);
size_t AllocatedBytes(const void* block);

}  // namespace tessera::json
