// Data that can be computed from the keys, but only slowly: the graphs of vector indexes. An RDB holds it as a series
// of chunks, which other servers skip. Its owner must check it against the keys, and work without it.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace tessera::store {

class DerivedData {
 public:
  virtual ~DerivedData() = default;
  // The returned function gives the data as it is now, one chunk for each call, and then an empty string.
  using Chunks = std::function<std::string()>;
  virtual Chunks Save() = 0;
  virtual void Load(std::string_view chunk) = 0;
};

}  // namespace tessera::store
