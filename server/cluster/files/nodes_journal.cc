#include "server/cluster/files/nodes_journal.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <sstream>

#include "persistence/crc64.h"

namespace tessera {
namespace {

struct JournalRecord {
  std::array<uint64_t, 2> bases = {};
  uint64_t sequence = 0;
  bool synced = false;
  std::string_view state;
};

// An operator's edit of the addresses in nodes.conf overrides the journal, except for a record that other nodes rely
// on.
uint64_t BaseOf(const NodesSums& sums, bool synced) { return synced ? sums.without_addresses : sums.whole; }

std::string EncodeRecord(const JournalRecord& record) {
  const std::string line = fmt::format("beyond {:016x} {:016x} {} {:d} {} ", record.bases[0], record.bases[1],
                                       record.sequence, record.synced, record.state.size());
  const uint64_t crc = persistence::Crc64(persistence::Crc64(0, line), record.state);
  return fmt::format("{}{:016x}\n{}", line, crc, record.state);
}

// Empty if the record is torn or damaged.
std::optional<JournalRecord> DecodeRecord(std::string_view file) {
  const size_t line_end = file.find('\n');
  if (line_end == std::string_view::npos) return std::nullopt;
  std::istringstream line{std::string(file.substr(0, line_end))};
  JournalRecord record{.state = file.substr(line_end + 1)};
  std::string mark;
  if (!(line >> mark >> std::hex >> record.bases[0] >> record.bases[1]) || mark != "beyond") return std::nullopt;
  if (line.eof()) return HasValidNodesChecksum(record.state) ? std::optional(record) : std::nullopt;
  size_t length = 0;
  if (!(line >> std::dec >> record.sequence >> record.synced >> length)) return std::nullopt;
  record.state = record.state.substr(0, length);
  return file.starts_with(EncodeRecord(record)) ? std::optional(record) : std::nullopt;
}

}  // namespace

std::string NodesJournal::PathOf(size_t file) const {
  return file == 0 ? path_ + ".ahead" : fmt::format("{}.ahead.{}", path_, file);
}

bool NodesJournal::empty() const { return std::ranges::none_of(states_, &File::exists); }

bool NodesJournal::HasRecordFor(const NodesSums& nodes) const {
  return std::ranges::any_of(states_, [&](const File& file) {
    return std::ranges::count(file.bases, nodes.whole) + std::ranges::count(file.bases, nodes.without_addresses) != 0;
  });
}

std::string NodesJournal::Read(const NodesSums& nodes) {
  std::string state;
  for (size_t i = 0; i < kFiles; ++i) {
    const auto contents = persistence::ReadFile(files_, PathOf(i));
    if (!contents.ok()) continue;
    states_[i].exists = true;
    const auto record = DecodeRecord(*contents);
    if (!record) continue;
    states_[i].sequence = record->sequence;
    states_[i].bases = record->bases;
    sequence_ = std::max(sequence_, record->sequence);
    if (std::ranges::count(record->bases, BaseOf(nodes, record->synced)) == 0) continue;
    const auto newer_than = [&](size_t other) {
      return other == kNoFile || record->sequence > states_[other].sequence;
    };
    if (record->synced && newer_than(newest_synced_)) newest_synced_ = i;
    if (!newer_than(newest_)) continue;
    newest_ = i;
    state = record->state;
  }
  return state;
}

persistence::Status NodesJournal::Write(const std::array<NodesSums, 2>& bases, std::string_view state, bool sync) {
  size_t i = 0;
  while (i == newest_ || i == newest_synced_) ++i;
  auto file = files_.Open(PathOf(i), persistence::OpenMode::kOverwrite);
  if (!file.ok() && file.status().code() == ENOENT) {
    states_[i].name_synced = false;
    file = files_.Open(PathOf(i), persistence::OpenMode::kCreate);
  }
  if (!file.ok()) return file.status();
  states_[i].exists = true;
  states_[i].sequence = ++sequence_;
  states_[i].bases = {BaseOf(bases[0], sync), BaseOf(bases[1], sync)};
  persistence::Status status =
      (*file)->Append(EncodeRecord({.bases = states_[i].bases, .sequence = sequence_, .synced = sync, .state = state}));
  if (status.ok() && sync) status = (*file)->Sync();
  if (status.ok() && sync && !states_[i].name_synced) {
    status = files_.SyncDirectory(persistence::DirectoryOf(path_));
    states_[i].name_synced = status.ok();
  }
  if (!status.ok()) return status;
  newest_ = i;
  if (sync) newest_synced_ = i;
  return {};
}

void NodesJournal::Clear() {
  // Oldest first: if this is interrupted, no record may become the newest again.
  std::array<size_t, kFiles> order = {0, 1, 2};
  std::ranges::sort(order, {}, [this](size_t i) { return states_[i].sequence; });
  for (const size_t i : order) {
    if (!states_[i].exists) continue;
    if (const persistence::Status status = files_.Remove(PathOf(i)); !status.ok() && status.code() != ENOENT) return;
    states_[i] = {};
  }
  newest_ = newest_synced_ = kNoFile;
}

}  // namespace tessera
