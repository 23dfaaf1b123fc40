#include "server/tools/backup/shared_settings.h"

#include <fmt/format.h>

#include <algorithm>

#include "persistence/files/atomic_file.h"
#include "persistence/files/posix_file_system.h"
#include "protocol/ascii.h"
#include "protocol/split_args.h"
#include "server/base/one_line.h"
#include "server/config/text_file.h"
#include "server/tools/backup/backup_directory.h"

namespace tessera::tools {
namespace {

std::string ChecksumOf(std::string_view text) {
  Sha256 sha256;
  sha256.Add(text);
  return sha256.Finish();
}

std::string SettingsLine(std::initializer_list<std::string_view> words) {
  std::string line;
  for (const std::string_view word : words) line += config::FileWord(word) + " ";
  return line;
}

// The entries are maps of CLUSTER SHARED, whose first values are the kind, the name and the value.
std::string SettingsText(const std::vector<Reply>& entries) {
  std::string login, others, deletions;
  for (const Reply& entry : entries) {
    if (entry.elements.size() < 6) continue;
    const std::string &kind = entry.elements[1].text, &name = entry.elements[3].text, &value = entry.elements[5].text;
    if (kind == "option" && (name == "requirepass" || name == "masteruser" || name == "masterauth")) {
      login += SettingsLine({name, value});  // the nodes can only change them together
    } else if (kind == "option") {
      others += SettingsLine({"CONFIG", "SET", name, value}) + "\n";
    } else if (kind == "user" && value.empty()) {
      deletions += SettingsLine({"ACL", "DELUSER", name}) + "\n";
    } else if (kind == "user") {
      others += SettingsLine({"ACL", "SETUSER", name, "reset"});
      for (const std::string_view rule : protocol::SplitWords(value, " ")) others += SettingsLine({rule});
      others += "\n";
    }
  }
  return (login.empty() ? "" : "CONFIG SET " + login + "\n") + others + deletions;
}

Connection& FirstNodeOf(const RestoreTarget& target) { return *target.primaries().reached.front().connection; }

}  // namespace

Error BackUpSettings(Connection& node, WrittenFile& file) {
  const Reply entries = node.Call({"CLUSTER", "SHARED", "WITHSECRETS"});
  if (entries.IsError()) return "cannot read the shared settings: " + node.Describe(entries);
  const std::string text = SettingsText(entries.elements);
  file.sha256 = ChecksumOf(text);
  file.bytes = text.size();
  persistence::PosixFileSystem files;
  return ReplaceFile(files, file.path, text, persistence::OpenMode::kCreateSecret).text();
}

Error BackedUpSettings::Read(const std::string& directory) {
  std::vector<WrittenFile> listed;
  if (directory.empty() || !IsCompleteBackup(directory) || ReadManifest(directory, listed)) return {};
  const auto file = std::ranges::find(listed, persistence::JoinPath(directory, kSettingsFile), &WrittenFile::path);
  if (file == listed.end()) return {};
  constexpr std::string_view kAdvice = "To restore only the data, add --without-settings";
  persistence::PosixFileSystem files;
  const auto text = persistence::ReadFile(files, file->path);
  if (!text.ok()) return fmt::format("{}. {}", text.status().text(), kAdvice);
  if (ChecksumOf(*text) != file->sha256)
    return fmt::format("{} does not have the checksum that the MANIFEST lists. {}", file->path, kAdvice);
  for (std::string_view rest = *text; !rest.empty();) {
    const std::optional<Command> words = protocol::SplitArgs(config::NextLine(rest));
    if (!words || words->size() < 3) return fmt::format("{} is damaged. {}", file->path, kAdvice);
    commands_.push_back(*words);
    commands_.back().insert(commands_.back().begin(), {"CLUSTER", "APPLY"});
  }
  return {};
}

Error BackedUpSettings::CheckTarget(RestoreTarget& target) {
  // This needs a majority and the permission for users, but finds no entry: a user's name has no blank.
  const Reply reply = target.Call(FirstNodeOf(target), {"CLUSTER", "UNSHARE", "USER", " "});
  if (!reply.IsError()) return {};
  return fmt::format(
      "the backup has shared users and options, which the target does not take: {}\nTo restore only the data, add "
      "--without-settings",
      FirstNodeOf(target).Describe(reply));
}

Error BackedUpSettings::Restore(RestoreTarget& target, Progress& progress, Report& report) const {
  std::vector<std::string> failures;
  // The nodes' login needs its user, and a restricted default user needs that login. So the order may take two passes.
  for (int pass = 0; pass < 2 && (pass == 0 || !failures.empty()); ++pass) {
    failures.clear();
    for (const Command& command : commands_)
      if (const Reply reply = target.Call(FirstNodeOf(target), command); reply.IsError())
        failures.push_back(fmt::format("{} {} {} failed on {}", command[2], command[3], OneLine(command[4]),
                                       FirstNodeOf(target).Describe(reply)));
  }
  for (const std::string& failure : failures) progress.Note(failure);
  if (!failures.empty()) return "the data is restored, but not the users or options named above";
  report.Line("Restored the shared users and options");
  const auto sets_password = [](const Command& command) {
    return command[4] == "default" || (command[2] == "CONFIG" && std::ranges::contains(command, "requirepass"));
  };
  if (std::ranges::any_of(commands_, sets_password))
    progress.Note("the target now has the password of the backup's source. --without-settings keeps a target's own");
  return {};
}

}  // namespace tessera::tools
