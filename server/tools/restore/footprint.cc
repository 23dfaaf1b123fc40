#include "server/tools/restore/footprint.h"

#include <fmt/format.h>
#include <zstd.h>

#include <algorithm>

#include "server/memory/tiering/capacity.h"
#include "server/memory/tiering/tiering.h"
#include "server/status/units.h"
#include "server/store/compressed_values.h"

namespace tessera::tools {
namespace {

uint64_t InfoBytes(const Primary& node, std::string_view field) {
  return static_cast<uint64_t>(node.info.Number(field));
}

uint64_t UsableDiskBytes(const Primary& node) {
  const std::string state = node.info.Text("tiering_status");
  return state == "ok" || state == "full" ? InfoBytes(node, "tiering_capacity_bytes") : 0;
}

uint64_t CompressedSizeOf(std::string_view bytes) {
  std::string out(ZSTD_compressBound(bytes.size()), '\0');
  const size_t size = ZSTD_compress(out.data(), out.size(), bytes.data(), bytes.size(), 1);
  return ZSTD_isError(size) != 0 ? bytes.size() : size;
}

}  // namespace

Footprint Footprint::OfKey(const store::Object* object, uint64_t value_bytes, uint64_t allocated_bytes,
                           uint64_t entry_bytes) {
  constexpr int64_t kReferenceBytes = 20;         // stay in the entry of a value that is on the disk
  constexpr uint64_t kCompressibleBytesMin = 96;  // as in memory/compression.cc
  Footprint key = {.bytes = static_cast<int64_t>(entry_bytes + allocated_bytes)};
  if ((object != nullptr && object->flat_form() == nullptr) || value_bytes < Tiering::kValueBytesMin) return key;
  if (value_bytes <= Tiering::kValueBytesMax) key.movable = static_cast<int64_t>(allocated_bytes) - kReferenceBytes;
  const bool type_compresses =
      object == nullptr || object->type() == store::Type::kHash || object->type() == store::Type::kModule;
  if (type_compresses && value_bytes >= kCompressibleBytesMin && value_bytes <= store::kCompressedValueBytesMax)
    key.compressible = static_cast<int64_t>(allocated_bytes);
  return key;
}

void Footprint::Add(const Footprint& other, int64_t times) {
  bytes += other.bytes * times;
  movable += other.movable * times;
  compressible += other.compressible * times;
}

uint64_t Footprint::InMemoryOf(const Primary& node, double compressed_share) const {
  const auto saved =
      static_cast<int64_t>(node.compresses() ? static_cast<double>(compressible) * (1 - compressed_share) : 0);
  const int64_t all = std::max<int64_t>(bytes - saved, 0), can_move = std::clamp<int64_t>(movable - saved, 0, all);
  // With a volatile policy, the keys may have no TTL, and can then take all memory.
  const bool evicts = node.info.Text("maxmemory_policy").starts_with("allkeys");
  const Capacity capacity = {.disk_bytes = UsableDiskBytes(node),
                             .hot_bytes = evicts ? Capacity::HotBytesOf(InfoBytes(node, "maxmemory")) : 0};
  return capacity.MemoryFor({static_cast<uint64_t>(all - can_move), static_cast<uint64_t>(can_move)});
}

// The neighbours of a value stand in for the server's dictionary.
void CompressionTrial::Add(const store::Object* object, std::string_view string, int64_t compressible_bytes) {
  constexpr size_t kBlockBytes = 256 << 10;
  if (compressible_bytes == 0) return;
  original_bytes_ += compressible_bytes;
  flat_.clear();
  if (object != nullptr) object->flat_form()->flatten(*object, flat_);
  pending_ += object != nullptr ? flat_ : string;
  if (pending_.size() < kBlockBytes) return;
  compressed_bytes_ += CompressedSizeOf(pending_);
  pending_.clear();
}

double CompressionTrial::share() const {
  if (original_bytes_ == 0) return 0;
  return std::min(
      1.0, static_cast<double>(compressed_bytes_ + CompressedSizeOf(pending_)) / static_cast<double>(original_bytes_));
}

MemoryLimit MemoryLimitOf(const Primary& node) {
  const uint64_t maxmemory = InfoBytes(node, "maxmemory");
  const uint64_t bytes = maxmemory != 0 ? maxmemory : InfoBytes(node, "container_memory_limit");
  std::string text = fmt::format("{} is {}", maxmemory != 0 ? "its maxmemory" : "the memory limit of its container",
                                 status::BytesText(bytes));
  if (node.info.Has("tiering_status"))
    text += fmt::format(". That leaves out the values that can move to its disk, which takes {}",
                        status::BytesText(UsableDiskBytes(node)));
  return {text, bytes};
}

bool HasMemoryLimit(const Primaries& target) {
  return std::ranges::any_of(target.reached, [](const Primary& node) { return MemoryLimitOf(node).bytes != 0; });
}

uint64_t MemoryNeededFor(uint64_t data_bytes, const Primary& node) {
  uint64_t bytes = data_bytes;
  for (const auto* field : {"used_memory_startup", "mem_replication_backlog", "mem_cluster_links"})
    bytes += InfoBytes(node, field);
  return bytes + bytes / 16;  // an estimate can be a few percent too low
}

}  // namespace tessera::tools
