// Stored links of a vector index. Whatever they hold, the graph must go on working.
#include <cstdlib>

#include "server/vectors/stored_links.h"
#include "tests/fuzz/fuzz.h"

using namespace tessera::vectors;

namespace {

Index UnlinkedIndex(Label first, Label end) {
  Index index(Space(Element::kUint8, Metric::kL2, 1), GraphOptions{2, 4});
  for (Label label = first; label < end; ++label)
    index.Append(label, std::string(1, static_cast<char>(label * 37)), label);
  return index;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string chunks[] = {std::string(reinterpret_cast<const char*>(data), size)};
  Index index = UnlinkedIndex(2, 26);
  LinkReader(index, chunks).Run().RunToEnd();
  for (Label label = 2; label < 26; ++label) {
    if (index.Nearest("m", 1, {.ef = 2}).empty()) std::abort();
    index.Retire(label);
    index.Settle();
  }
  if (index.size() != 0) std::abort();
  return 0;
}

std::vector<std::string> FuzzCorpus() {
  Index index = UnlinkedIndex(0, 24);
  index.Settle();
  return {LinkWriter(index).NextChunk()};
}
