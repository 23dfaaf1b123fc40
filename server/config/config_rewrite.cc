// CONFIG REWRITE: the values in effect put back into the text they came from.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <deque>
#include <map>
#include <optional>

#include <fmt/format.h>

#include "persistence/files/atomic_file.h"
#include "persistence/files/posix_file_system.h"
#include "protocol/ascii.h"
#include "protocol/memory_size.h"
#include "protocol/split_args.h"
#include "server/config/config_file.h"
#include "server/config/option.h"
#include "server/config/options.h"
#include "server/config/text_file.h"

namespace tessera::config {
namespace {

// Directives that are no options: their lines stay as they are.
constexpr std::string_view kKeptDirectives[] = {"include", "rename-command"};

// The lines an option has in a rewritten file.
std::vector<SpecialKind::Line> OptionLines(const Config& config, const Config& defaults, const Option& option) {
  // A line would turn the crash log off.
  if (option.StatesPersistence() && !config.states_persistence) return {};
  if (option.kind == Kind::kSpecial) {
    static const Config built_in;
    std::vector<SpecialKind::Line> lines = option.special->lines(config, option.name);
    // Where the environment sets something else, even the built-in value must be said.
    if (OptionText(defaults, option) != OptionText(built_in, option))
      for (SpecialKind::Line& line : lines) line.force = true;
    return lines;
  }
  std::string text = OptionText(config, option);
  const bool changed = text != OptionText(defaults, option);
  switch (option.kind) {
    case Kind::kString:
      if (text.empty() && !changed && (option.flags & kEmptyIsUnset) != 0) return {};
      // The loader splits a quoted value again if the option takes several words.
      if ((option.flags & kMultiWord) == 0 || text.empty() || std::ranges::any_of(text, NeedsQuotes))
        text = protocol::Quoted(text);
      break;
    case Kind::kMemory:
    case Kind::kMemoryOrPercent:
      if (const auto bytes = protocol::ParseMemorySize(text)) text = protocol::MemorySizeText(*bytes);
      break;
    default:
      break;
  }
  return {{fmt::format("{} {}", option.name, text), changed}};
}

std::string UserText(const UserLine& user) {
  return fmt::format("user {} {}", FileWord(user.name), FileWords(user.rules));
}

// The new file gets the mode of the old one.
persistence::Status ReplaceConfigFile(const std::string& path, std::string_view text,
                                      const std::function<void()>& progress) {
  persistence::PosixFileSystem files;
  const std::string temporary = fmt::format("{}.{}.tmp", path, ::getpid());
  struct stat old;
  const mode_t mode = ::stat(path.c_str(), &old) == 0 ? (old.st_mode & 07777) : 0644;
  auto file = persistence::AtomicFile::Create(files, path, temporary, persistence::OpenMode::kCreateSecret);
  if (auto status = file.ok() ? file->Append(text) : file.status(); !status.ok()) return status;
  (void)!::chmod(temporary.c_str(), mode);  // some volumes have no modes
  return file->Commit(progress);
}

// Returns errno.
int WriteConfigFile(const std::string& path, const std::string& text, const std::function<void()>& progress) {
  persistence::PosixFileSystem files;
  return OverwriteIfNotReplaceable(ReplaceConfigFile(path, text, progress), files, path, text).code();
}

}  // namespace

std::string RewrittenText(const Config& config, std::string_view old_text, bool with_defaults, const Config& defaults,
                          std::span<const Option> definitions) {
  std::vector<std::string> lines;
  std::map<const Option*, std::deque<size_t>> places;  // lines of each option that are not yet used again
  // The same for each user. A user never takes another's line: only below the signature can it override an included
  // file.
  std::map<std::string, std::deque<size_t>> users;
  bool has_signature = false;

  if (old_text.starts_with(kByteOrderMark)) old_text.remove_prefix(kByteOrderMark.size());
  while (!old_text.empty()) {
    const std::string_view line = NextLine(old_text);
    lines.emplace_back(line);
    if (line.empty() || line[0] == '#') {
      has_signature |= line == kRewriteSignature;
      continue;
    }
    const auto words = protocol::SplitArgs(line);
    const Option* option = words && !words->empty() ? FindOption((*words)[0], definitions) : nullptr;
    if (option != nullptr) {
      places[option].push_back(lines.size() - 1);
    } else if (words && words->size() > 1 && protocol::LowerAscii((*words)[0]) == "user") {
      users[(*words)[1]].push_back(lines.size() - 1);
    } else if (!words || words->empty() ||
               (std::find(std::begin(kKeptDirectives), std::end(kKeptDirectives), protocol::LowerAscii((*words)[0])) ==
                    std::end(kKeptDirectives) &&
                (*words)[0].find('.') == std::string::npos)) {
      // Nothing we understand: it would keep the next start from succeeding.
      lines.back() = fmt::format("# ??? {}", line);
    }
  }

  const auto put = [&](std::deque<size_t>& free_places, const SpecialKind::Line& line) {
    if (!free_places.empty()) {
      lines[free_places.front()] = line.text;
      free_places.pop_front();
    } else if (line.force || with_defaults) {
      if (!has_signature) {
        lines.emplace_back();
        lines.emplace_back(kRewriteSignature);
        has_signature = true;
      }
      lines.push_back(line.text);
    }
  };
  for (const Option& option : definitions) {
    std::deque<size_t>& free_places = places[&option];
    for (const SpecialKind::Line& line : OptionLines(config, defaults, option)) put(free_places, line);
    for (const size_t place : free_places) lines[place].clear();
  }
  for (const UserLine& user : config.users) put(users[user.name], {UserText(user), true});
  for (const auto& [name, free_places] : users)
    for (const size_t place : free_places) lines[place].clear();

  std::string text;
  bool was_empty = false;
  for (const std::string& line : lines) {
    if (line.empty() && was_empty) continue;
    was_empty = line.empty();
    text += line;
    text += '\n';
  }
  return text;
}

Options::Rewrite Options::PrepareRewrite(bool with_defaults) const {
  return [path = config_file_, config = config_, defaults = defaults_, definitions = definitions_,
          with_defaults](const std::function<void()>& progress) -> Error {
    if (path.empty()) return "ERR The server is running without a config file";
    const auto text = ReadFile(path);
    int error = text || errno == ENOENT ? 0 : errno;  // a missing file counts as empty
    if (error == 0)
      error = WriteConfigFile(path, RewrittenText(config, text.value_or(""), with_defaults, defaults, definitions),
                              progress);
    return error == 0 ? Error() : fmt::format("ERR Rewriting config file: {}", std::strerror(error));
  };
}

}  // namespace tessera::config
