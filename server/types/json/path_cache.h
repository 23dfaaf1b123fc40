// The paths that commands have used recently. Applications repeat a few paths, and compiling one takes longer than
// following it in a small document. Loop thread; any thread may use and release a path that it was given.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/types/json/path.h"

namespace tessera::json {

using SharedPath = std::shared_ptr<const Path>;

class PathCache {
 public:
  // As Path::Compile and Path::CompileProjection. They return null on failure.
  SharedPath Compile(std::string_view text, std::string& error, Path::Spelling spelling) {
    return Find(text, spelling, [&] { return Path::Compile(text, error, spelling); });
  }
  SharedPath CompileProjection(std::string_view text, std::string& error) {
    return Find(text, std::nullopt, [&] { return Path::CompileProjection(text, error); });
  }

 private:
  static constexpr size_t kEntries = 128, kCachedBytesMax = 128;

  struct Entry {
    std::string text;
    std::optional<Path::Spelling> spelling;  // none for a projection
    SharedPath path;
  };

  template <typename Compiler>
  SharedPath Find(std::string_view text, std::optional<Path::Spelling> spelling, const Compiler& compile) {
    // A read and a write of the same path use different entries.
    Entry& entry = entries_[(std::hash<std::string_view>()(text) + (spelling ? 1 : 0)) % kEntries];
    if (entry.path != nullptr && entry.spelling == spelling && entry.text == text) return entry.path;
    std::optional<Path> compiled = compile();
    if (!compiled) return nullptr;
    SharedPath path = std::make_shared<const Path>(std::move(*compiled));
    if (text.size() <= kCachedBytesMax) {
      entry.text = text;
      entry.spelling = spelling;
      entry.path = path;
    }
    return path;
  }

  std::array<Entry, kEntries> entries_;
};

}  // namespace tessera::json
