// The limits of JSON documents and paths. docs/reference/limits.md lists them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace tessera::json {

// Levels of arrays and objects. Files and primaries may have more, because other servers can be configured so.
inline constexpr size_t kDepthMax = 128, kForeignDepthMax = 512;
// Of a document and of a reply, as text.
inline constexpr uint64_t kTextBytesMax = 512 << 20;

inline constexpr size_t kPathBytesMax = 64 << 10;
inline constexpr size_t kPathNestingMax = 128;
// The work that the paths of one command may cause in a document. A unit is about one visit of a value.
constexpr uint64_t PathBudget(uint64_t text_bytes) { return 1'000'000 + 4 * text_bytes; }
// The same for a command with many keys, whose documents have this total size.
constexpr uint64_t ManyKeysBudget(uint64_t text_bytes) { return 50'000'000 + 4 * text_bytes; }
inline constexpr std::string_view kPathTooExpensive = "ERR the path is too expensive to evaluate on this document";

}  // namespace tessera::json
