#include "server/types/json/node.h"

#include <malloc.h>

#include <cstdlib>
#include <new>

#include "server/store/check.h"
#include "server/types/json/container.h"
#include "server/types/json/text.h"

namespace tessera::json {

void* Allocate(size_t bytes) {
  void* block = std::malloc(bytes);
  if (block == nullptr) throw std::bad_alloc();
  return block;
}

size_t AllocatedBytes(const void* block) { return malloc_usable_size(const_cast<void*>(block)); }

LongString* LongString::Create(std::string_view quoted) {
  STORE_CHECK(quoted.size() >= 2);
  auto* string = new (Allocate(sizeof(LongString) + quoted.size()))
      LongString{{.is_string = true}, quoted.size(), UnquotedSize(quoted)};
  quoted.copy(reinterpret_cast<char*>(string + 1), quoted.size());
  return string;
}

LongString* LongString::Append(LongString* string, std::string_view quoted) {
  STORE_CHECK(string->is_string && quoted.size() >= 2);
  const size_t kept = string->text_bytes - 1, bytes = sizeof(LongString) + kept + quoted.size() - 1;
  if (string->holders.shared() || bytes > AllocatedBytes(string)) {
    auto* larger = new (Allocate(bytes + bytes / 16)) LongString(*string);
    string->text().copy(reinterpret_cast<char*>(larger + 1), kept);
    Release(string);
    string = larger;
  }
  quoted.copy(reinterpret_cast<char*>(string + 1) + kept, quoted.size(), 1);
  string->text_bytes += quoted.size() - 2;
  string->unquoted_bytes += UnquotedSize(quoted);
  return string;
}

void Release(Node* node) {
  if (node == nullptr || !node->holders.Remove()) return;
  if (node->is_string)
    std::free(node);
  else
    delete static_cast<Container*>(node);
}

Totals TotalsOf(const Node& node) {
  if (!node.is_string) return static_cast<const Container&>(node).totals();
  return {static_cast<const LongString&>(node).text_bytes, AllocatedBytes(&node), 1};
}

Totals TotalsOf(std::string_view entry) {
  const Node* node = LinkIn(entry);
  if (node == nullptr) return {.text_bytes = entry.size()};
  Totals totals = TotalsOf(*node);
  totals.text_bytes += entry.size() - kLinkBytes;
  return totals;
}

}  // namespace tessera::json
