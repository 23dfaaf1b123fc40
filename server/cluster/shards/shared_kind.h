// One kind of state that is not keys, and that all nodes of a cluster share, such as the definitions of indexes.
//
// The kind keeps its entries, and stores them where it likes. SharedCatalog keeps their versions, and moves them
// between nodes in their encoded form. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"

namespace tessera::shards {

// The same on all nodes and in all versions, and never 0.
uint64_t StableHash(std::string_view bytes);

class SharedKind {
 public:
  virtual ~SharedKind() = default;

  // Names the kind in files and between nodes, as the first byte of its entries' full names. A lower-case letter.
  virtual char letter() const = 0;

  // The contents of an entry. Empty if it does not exist.
  virtual std::string Encode(std::string_view name) = 0;
  // Whether Apply can take these contents. They may come from a client, and they are not empty. Changes nothing.
  virtual Error Check(std::string_view name, std::string_view body) = 0;
  // Creates or replaces the entry, or removes it if `body` is empty. It propagates nothing and changes no key. After an
  // error nothing has changed.
  virtual Error Apply(std::string_view name, std::string_view body) = 0;

  // The names of all entries.
  virtual std::vector<std::string> Names() = 0;
  // Must change when entries have changed in another way than by Apply, or by a command that calls Share. Loading a
  // file is such a way. The catalogue then compares all entries with its records.
  virtual uint64_t generation() = 0;
  // Optional. Entries that may have changed since the previous call, without a new generation.
  virtual std::vector<std::string> TakeChangedNames() { return {}; }
  // Identifies the contents of an entry. 0 if it does not exist.
  virtual uint64_t Hash(std::string_view name) {
    const std::string body = Encode(name);
    return body.empty() ? 0 : StableHash(body);
  }
};

}  // namespace tessera::shards
