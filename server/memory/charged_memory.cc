#include "server/memory/charged_memory.h"

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <string>

#include "cluster/base/text.h"
#include "server/config/text_file.h"
#include "server/memory/memory_usage.h"

namespace tessera {
namespace {

constexpr int64_t kReadGroupMs = 4;

struct StatField {
  int version;
  std::string_view name;
  uint64_t GroupCharge::* sum;
};
constexpr StatField kStatFields[] = {
    {1, "total_rss", &GroupCharge::anonymous}, {1, "total_shmem", &GroupCharge::other},
    {2, "anon", &GroupCharge::anonymous},      {2, "sock", &GroupCharge::sockets},
    {2, "shmem", &GroupCharge::other},         {2, "kernel_stack", &GroupCharge::other},
    {2, "pagetables", &GroupCharge::other},    {2, "slab_unreclaimable", &GroupCharge::other},
};

std::string FileOfGroup(const ContainerMemory& container, const char* name) {
  return container.source.substr(0, container.source.rfind('/') + 1) + name;
}

}  // namespace

GroupCharge ParseGroupCharge(std::string_view memory_stat, int version) {
  GroupCharge charge;
  for (const std::string_view line : cluster::Split(memory_stat, '\n', /*skip_empty=*/false)) {
    const size_t space = line.find(' ');
    if (space == std::string_view::npos) continue;
    for (const StatField& field : kStatFields) {
      if (field.version != version || field.name != line.substr(0, space)) continue;
      uint64_t bytes = 0;
      std::from_chars(line.data() + space + 1, line.data() + line.size(), bytes);
      charge.*field.sum += bytes;
    }
  }
  return charge;
}

GroupCharge ReadGroupCharge(const ContainerMemory& container) {
  return ParseGroupCharge(config::ReadFile(FileOfGroup(container, "memory.stat")).value_or(""), container.version);
}

uint64_t UnreclaimableBytes(const ContainerMemory& container) {
  const GroupCharge group = ReadGroupCharge(container);
  // The group's statistics lag behind.
  return std::max<uint64_t>(group.anonymous, AnonymousResidentBytes()) + group.sockets + group.other;
}

bool KillsAtLimit(const ContainerMemory& container, const FileReader& read) {
  if (container.source.ends_with("memory.high")) return false;
  constexpr std::string_view kLabel = "SwapFree:";
  const std::string meminfo = read("/proc/meminfo").value_or("");
  const size_t at = meminfo.find(kLabel);
  if (at == std::string::npos || std::strtoull(meminfo.c_str() + at + kLabel.size(), nullptr, 10) == 0) return true;
  const auto setting = [&](const char* name) { return read(FileOfGroup(container, name)); };
  if (container.version == 2) return setting("memory.swap.max") == "0\n";
  return setting("memory.swappiness") == "0\n" ||
         setting("memory.memsw.limit_in_bytes") == setting("memory.limit_in_bytes");
}

ChargedMemory::Reading ChargedMemory::Read(const ContainerMemory& container, config::Share share, int64_t now_ms) {
  const uint64_t machine = SystemMemory();
  if (container.limit_bytes == 0 || (machine != 0 && container.limit_bytes > machine)) {
    const uint64_t available = AvailableSystemMemory();
    return {.limit = machine, .charged = available != 0 ? machine - std::min(machine, available) : ResidentBytes()};
  }
  const uint64_t own = AnonymousResidentBytes();
  if (now_ms >= read_group_at_ms_) {
    read_group_at_ms_ = now_ms + kReadGroupMs;
    const GroupCharge group = ReadGroupCharge(container);
    // The other nodes of a container have shares of their own.
    const uint64_t other_processes = share.is_whole() ? group.anonymous - std::min(group.anonymous, own) : 0;
    sockets_ = share.Of(group.sockets);
    beside_process_ = other_processes + share.Of(group.other) + sockets_;
  }
  return {.limit = container.limit_bytes, .charged = own + beside_process_, .sockets = sockets_};
}

}  // namespace tessera
