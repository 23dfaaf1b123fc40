#include "server/scripting/function_index.h"

#include <algorithm>

#include "protocol/ascii.h"

namespace tessera {

const std::string& FunctionIndex::LowerCase(std::string_view name) const {
  scratch_ = name;
  for (char& c : scratch_) c = protocol::LowerAscii(c);
  return scratch_;
}

void FunctionIndex::Add(std::string_view library, std::span<const scripting::RegisteredFunction> functions) {
  for (const scripting::RegisteredFunction& function : functions) {
    std::vector<Entry>& entries = by_name_[LowerCase(function.name)];
    entries.insert(std::ranges::upper_bound(entries, library, {}, &Entry::library), {library, &function});
    name_bytes_max_ = std::max(name_bytes_max_, function.name.size());
  }
  size_ += functions.size();
}

void FunctionIndex::Remove(std::span<const scripting::RegisteredFunction> functions) {
  for (const scripting::RegisteredFunction& function : functions) {
    const auto found = by_name_.find(LowerCase(function.name));
    std::erase_if(found->second, [&function](const Entry& entry) { return entry.function == &function; });
    if (found->second.empty()) by_name_.erase(found);
  }
  size_ -= functions.size();
}

std::span<const FunctionIndex::Entry> FunctionIndex::FindAll(std::string_view name) const {
  if (name.size() > name_bytes_max_) return {};  // keeps a client's huge argument out of the scratch buffer
  const auto found = by_name_.find(LowerCase(name));
  return found == by_name_.end() ? std::span<const Entry>() : found->second;
}

const scripting::RegisteredFunction* FunctionIndex::Find(std::string_view name) const {
  const std::span<const Entry> entries = FindAll(name);
  for (const Entry& entry : entries)
    if (entry.function->name == name) return entry.function;
  return entries.empty() ? nullptr : entries.front().function;
}

}  // namespace tessera
