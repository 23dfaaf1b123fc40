// Finds a function by its name, in any case, at a cost that does not depend on the number of functions.
//
// Several functions can share a name. One library may register both `f` and `F`, as in Redis. A file or a primary may
// also bring two libraries that FUNCTION LOAD would not accept together, and their functions must stay callable.
// Owned by FunctionLibraries. Loop thread.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/scripting/function.h"
#include "server/values/name_table.h"

namespace tessera {

class FunctionIndex {
 public:
  struct Entry {
    std::string_view library;
    const scripting::RegisteredFunction* function;
  };

  // The name of the library and its functions are not copied. They must stay in place until they are removed.
  void Add(std::string_view library, std::span<const scripting::RegisteredFunction> functions);
  void Remove(std::span<const scripting::RegisteredFunction> functions);

  // Prefers the exact spelling, then the library whose name sorts first. Null if there is none.
  const scripting::RegisteredFunction* Find(std::string_view name) const;
  // All functions with this name, in any case.
  std::span<const Entry> FindAll(std::string_view name) const;
  size_t size() const { return size_; }

 private:
  // Valid until the next call.
  const std::string& LowerCase(std::string_view name) const;

  NameTable<std::vector<Entry>> by_name_;  // names in lower case; entries sorted by library
  size_t size_ = 0;
  size_t name_bytes_max_ = 0;
  mutable std::string scratch_;
};

}  // namespace tessera
