#include "server/tools/copy/stamp.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "cluster/base/text.h"
#include "persistence/crc64.h"
#include "server/tools/feed/command_keys.h"

namespace tessera::tools {
namespace {

bool MayBeExpiry(std::string_view command_name) {
  return DeletesKeys(command_name) || protocol::EqualsIgnoreCase(command_name, "HDEL") ||
         protocol::EqualsIgnoreCase(command_name, "SREM");
}

std::vector<std::string> LastingDigestsOf(const CopySource& source) {
  const Identity& identity = source.endpoint.identity();
  std::vector<std::string> digests;
  for (const std::set<std::string>* ids : {&identity.servers, &identity.nodes})
    for (const std::string& id : *ids) digests.push_back(fmt::format("{:08x}.", persistence::Crc64(0, id) >> 32));
  return digests;
}

}  // namespace

void ChangeCounts::Add(std::string_view changes) {
  Words words;
  for (Change change; copy::TakeChange(changes, change) && change.Arguments(words);)
    ++(MayBeExpiry(words[0]) ? deletions : writes);
}

Stamp Stamp::Decode(std::string_view text) {
  using cluster::ParseNumber;
  const Words parts = cluster::Split(text, '/', false);
  if (parts.size() != 5) return {};
  const Words head = cluster::Split(parts[0], '+', false);
  Stamp stamp = {.source = std::string(head[0].substr(0, head[0].find('~'))),
                 .filter = std::string(parts[1]),
                 .position = std::string(parts[4])};
  stamp.ids = head[0].substr(stamp.source.size());
  if (ChangeCounts read; head.size() == 3 && ParseNumber(head[1], read.writes) && ParseNumber(head[2], read.deletions))
    stamp.counts = read;
  return ParseNumber(parts[2], stamp.run) && ParseNumber(parts[3], stamp.serial) ? stamp : Stamp();
}

std::string Stamp::Encode() const {
  const std::string numbers = counts ? fmt::format("+{}+{}", counts->writes, counts->deletions) : "";
  return fmt::format("{}{}{}/{}/{}/{}/{}", source, ids, numbers, filter, run, serial, position);
}

Stamp Stamp::For(const CopySources& sources) {
  constexpr size_t kDigestsMax = 3;  // every batch carries them
  Stamp stamp;
  std::string text;
  for (const CopySource& one : sources) {
    stamp.source.append(stamp.source.empty() ? "" : ",").append(NameOf(one.side.location));
    std::vector<std::string> digests = LastingDigestsOf(one);
    digests.resize(kDigestsMax);
    stamp.ids += fmt::format("~{}", fmt::join(digests, ""));
    if (sources.size() > 1) text += one.Name() + " ";  // each position belongs to one of them
    for (const std::string& pattern : std::set(one.filter.patterns.begin(), one.filter.patterns.end()))
      text += fmt::format("{}:{}", pattern.size(), pattern);
    for (const int db : one.filter.databases) text += fmt::format("{},", db);
    for (const auto& [from, to] : one.database_map) text += fmt::format("{}>{},", from, to);
    if (!one.filter.empty()) stamp.counts = ChangeCounts();
  }
  stamp.filter = fmt::format("{:x}", persistence::Crc64(0, text));
  return stamp;
}

bool Stamp::IsOfReplaced(const CopySources& sources) const {
  const Words recorded = cluster::Split(ids, '~', false);
  for (size_t i = 0; i < sources.size() && i + 1 < recorded.size(); ++i) {
    const std::string_view earlier = recorded[i + 1];
    const std::vector<std::string> digests = LastingDigestsOf(sources[i]);
    const auto is_recorded = [earlier](const std::string& digest) { return earlier.find(digest) != earlier.npos; };
    if (!earlier.empty() && !digests.empty() && std::ranges::none_of(digests, is_recorded)) return true;
  }
  return false;
}

std::string Stamp::NameOf(const Location& source) {
  return fmt::format("{:016x}", persistence::Crc64(0, source.addresses[0].Text() + source.sentinel_name));
}

std::vector<std::string> Stamp::SplitPosition() const {
  const Words parts = cluster::Split(position, '|', false);
  std::vector<std::string> positions(parts.begin(), parts.end());
  positions.resize(static_cast<size_t>(std::ranges::count(source, ',')) + 1, kBusyPosition);
  return positions;
}

std::string Stamp::JoinPositions(const std::vector<std::string>& positions) {
  return fmt::format("{}", fmt::join(positions, "|"));
}

}  // namespace tessera::tools
