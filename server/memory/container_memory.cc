#include "server/memory/container_memory.h"

#include <sched.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>
#include <vector>

#include "cluster/base/text.h"
#include "server/config/text_file.h"

namespace tessera {
namespace {

// Version 1 says "no limit" by a number near the largest there is, rounded to pages.
constexpr uint64_t kNoLimit = uint64_t{1} << 60;

bool HasWord(std::string_view list, std::string_view word) {
  const auto words = cluster::Split(list, ',', /*skip_empty=*/false);
  return std::find(words.begin(), words.end(), word) != words.end();
}

// Paths in mountinfo have spaces and the like as "\040".
std::string Unescaped(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    unsigned code = 0;
    if (text[i] == '\\' && i + 3 < text.size() &&
        std::from_chars(text.data() + i + 1, text.data() + i + 4, code, 8).ptr == text.data() + i + 4) {
      out += static_cast<char>(code);
      i += 3;
    } else {
      out += text[i];
    }
  }
  return out;
}

std::optional<uint64_t> Number(std::string_view text) {
  while (!text.empty() && (text.back() == '\n' || text.back() == ' ')) text.remove_suffix(1);
  uint64_t value = 0;
  const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || stop != text.data() + text.size() || text.empty()) return std::nullopt;  // "max" too
  return value;
}

// Where a hierarchy is mounted, and which of its directories is seen there.
struct Mount {
  std::string root, point;
};

struct Hierarchy {
  int version;
  std::string path;  // of this process in the hierarchy, as /proc/self/cgroup says; may be one we cannot see
  std::vector<Mount> mounts;
};

// "36 25 0:31 /root /point options - type source super-options"
void AddMounts(std::string_view mountinfo, std::string_view controller, Hierarchy& v1, Hierarchy& v2) {
  for (std::string_view line : cluster::Split(mountinfo, '\n', /*skip_empty=*/false)) {
    const auto fields = cluster::Split(line, ' ', /*skip_empty=*/false);
    const auto dash = std::find(fields.begin(), fields.end(), "-");
    if (fields.size() < 5 || fields.end() - dash < 4) continue;
    const Mount mount{Unescaped(fields[3]), Unescaped(fields[4])};
    if (dash[1] == "cgroup2") v2.mounts.push_back(mount);
    if (dash[1] == "cgroup" && HasWord(dash[3], controller)) v1.mounts.push_back(mount);
  }
}

// "4:memory:/path" and "0::/path"
void FindPaths(std::string_view cgroup, std::string_view controller, Hierarchy& v1, Hierarchy& v2) {
  for (std::string_view line : cluster::Split(cgroup, '\n', /*skip_empty=*/false)) {
    const size_t first = line.find(':');
    const size_t second = first == std::string_view::npos ? first : line.find(':', first + 1);
    if (second == std::string_view::npos) continue;
    const std::string_view controllers = line.substr(first + 1, second - first - 1);
    if (controllers.empty()) v2.path = line.substr(second + 1);
    if (HasWord(controllers, controller)) v1.path = line.substr(second + 1);
  }
}

// The directory below the mount where this process is. A path outside of what is mounted (a container that sees its own
// group as the root while /proc tells the host's path) leaves the mount itself, which then is the container's group.
std::string Below(const Mount& mount, const std::string& path) {
  const std::string root = mount.root == "/" ? "" : mount.root;
  if (!path.starts_with(root + "/") || path.find("/..") != std::string::npos) return {};
  return path.substr(root.size()) == "/" ? std::string() : path.substr(root.size());
}

void Lower(ContainerMemory& found, uint64_t bytes, int version, std::string source) {
  if (bytes >= kNoLimit || (found.limit_bytes != 0 && found.limit_bytes <= bytes)) return;
  found = {bytes, version, std::move(source)};
}

// Every group from the process's own up to the mount may limit it.
void Search(const Hierarchy& hierarchy, const FileReader& read, ContainerMemory& found) {
  const auto lower_as_in = [&](const std::string& file) {
    const auto text = read(file);
    if (text)
      if (const auto bytes = Number(*text)) Lower(found, *bytes, hierarchy.version, file);
    return text.has_value();
  };
  for (const Mount& mount : hierarchy.mounts) {
    std::string below = Below(mount, hierarchy.path);
    bool innermost = true;
    while (true) {
      const std::string group = mount.point + below;
      if (hierarchy.version == 2) {
        lower_as_in(group + "/memory.max");
        lower_as_in(group + "/memory.high");
      } else if (lower_as_in(group + "/memory.limit_in_bytes") && std::exchange(innermost, false)) {
        // It also tells the limits of the groups above those we can see.
        const std::string stat = group + "/memory.stat";
        const std::string lines = read(stat).value_or("");
        constexpr std::string_view kKey = "hierarchical_memory_limit ";
        for (std::string_view line : cluster::Split(lines, '\n', /*skip_empty=*/false))
          if (line.starts_with(kKey))
            if (const auto bytes = Number(line.substr(kKey.size()))) Lower(found, *bytes, 1, stat);
      }
      if (below.empty()) break;
      below.erase(below.rfind('/'));
    }
  }
}

std::array<Hierarchy, 2> FindHierarchies(const std::string& controller, const FileReader& read) {
  Hierarchy v1{1, "/", {}}, v2{2, "/", {}};
  FindPaths(read("/proc/self/cgroup").value_or(""), controller, v1, v2);
  if (const auto mountinfo = read("/proc/self/mountinfo")) {
    AddMounts(*mountinfo, controller, v1, v2);
  } else {
    v1.mounts.push_back({"/", "/sys/fs/cgroup/" + controller});
    v2.mounts.push_back({"/", "/sys/fs/cgroup"});
  }
  return {v2, v1};
}

uint64_t CoresOfGroup(const std::string& group, int version, const FileReader& read) {
  const auto text_of = [&](const char* file) { return read(group + file).value_or(""); };
  const std::string text =
      version == 2 ? text_of("/cpu.max") : text_of("/cpu.cfs_quota_us") + " " + text_of("/cpu.cfs_period_us");
  const auto words = cluster::Split(text, ' ', /*skip_empty=*/false);
  if (words.size() != 2) return kNoLimit;
  const uint64_t quota = Number(words[0]).value_or(0), period = Number(words[1]).value_or(0);
  return quota == 0 || period == 0 ? kNoLimit : (quota + period - 1) / period;
}

}  // namespace

ContainerMemory FindContainerMemory(const FileReader& read) {
  ContainerMemory found;
  for (const Hierarchy& hierarchy : FindHierarchies("memory", read)) Search(hierarchy, read, found);
  return found;
}

uint64_t FindContainerCores(const FileReader& read) {
  uint64_t cores = kNoLimit;
  for (const Hierarchy& hierarchy : FindHierarchies("cpu", read)) {
    for (const Mount& mount : hierarchy.mounts) {
      for (std::string below = Below(mount, hierarchy.path);; below.erase(below.rfind('/'))) {
        cores = std::min(cores, CoresOfGroup(mount.point + below, hierarchy.version, read));
        if (below.empty()) break;
      }
    }
  }
  return cores == kNoLimit ? 0 : cores;
}

uint64_t UsableCores() {
  cpu_set_t allowed;
  const uint64_t cores = sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : CPU_SETSIZE;
  const uint64_t quota = FindContainerCores(config::ReadFile);
  return quota == 0 ? cores : std::min(cores, quota);
}

ContainerMemory ReadContainerMemory() { return FindContainerMemory(config::ReadFile); }

uint64_t UsableMemory(const ContainerMemory& container, uint64_t machine_bytes) {
  if (container.limit_bytes == 0) return machine_bytes;
  return machine_bytes == 0 ? container.limit_bytes : std::min(container.limit_bytes, machine_bytes);
}

}  // namespace tessera
