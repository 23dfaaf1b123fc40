// The functions that expressions can call.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "server/search/engine/aggregate/value.h"

namespace tessera::search::aggregate {

struct Function {
  std::string_view name;
  // A letter per argument: s for a string, n for a number, and ? for any value.
  std::string_view types;
  size_t required = 0;
  // Sets `error` if it fails.
  Value (*call)(std::span<const Value> arguments, std::string& error) = nullptr;
  bool variadic = false;  // any values may follow
};

// Ignores case. Returns null for an unknown name.
const Function* FindFunction(std::string_view name);

// Checks the types of the arguments first.
Value CallFunction(const Function& function, std::span<const Value> arguments, std::string& error);

}  // namespace tessera::search::aggregate
