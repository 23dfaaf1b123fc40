// The command definitions by name. A lookup is case-insensitive and allocates nothing. Subcommands are found through
// their parent.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "protocol/args.h"
#include "server/rows/categories.h"
#include "server/rows/command.h"

namespace tessera {

class CommandTable {
 public:
  // The definition that a request names. `parent` is set if it is a subcommand. With kUnknownSubcommand the parent
  // exists and is returned in `parent`, but the subcommand does not.
  enum class Found { kYes, kUnknown, kUnknownSubcommand };
  struct Result {
    Found found;
    const CommandRow* row;
    const CommandRow* parent;
  };
  Result Find(std::span<const std::string_view> argv) const;
  // In the append-only file and the replication stream, where a command that was renamed here may have its own name.
  Result FindInLog(std::span<const std::string_view> argv) const;
  const CommandRow* FindTop(std::string_view name) const { return names_[PlaceOf(name)].row; }
  const std::vector<const CommandRow*>& rows() const { return rows_; }  // top level, in order of the files
  static bool SameName(std::string_view a, std::string_view b) { return protocol::EqualsIgnoreCase(a, b); }
  // Adds a definition, which must outlive the table.
  void Add(const CommandRow& row);
  // The same for a command that Redis has in a module. `category` is an ACL category of its own, or empty.
  void AddOfModule(const CommandRow& row, std::string_view module, std::string_view category);
  // Empty for other commands.
  std::string_view ModuleOf(const CommandRow& row) const;
  // ACL categories, with those of modules.
  std::span<const BitName<uint32_t>> categories() const { return categories_; }
  uint32_t CategoriesOf(const CommandRow& row) const;
  // With @node. COMMAND INFO leaves that out, so that its replies stay those of Redis.
  uint32_t AllCategoriesOf(const CommandRow& row) const;
  // Empty `to` removes the command. False when `from` is unknown or `to` is taken.
  bool Rename(std::string_view from, std::string_view to);
  // "config|get" for subcommands.
  std::string FullName(const CommandRow& row) const;
  // The refusal of a wrong number of arguments.
  std::string ArityError(const CommandRow& row) const;
  const CommandRow* ParentOf(const CommandRow& row) const;

 private:
  struct Name {
    std::string_view text;
    const CommandRow* row = nullptr;
    uint64_t ends = protocol::LowerEnds(text);
  };
  // Where a name is, or would be.
  size_t PlaceOf(std::string_view name) const;
  void AddName(Name name);
  void RemoveName(std::string_view name);
  Result FindLongName(std::span<const std::string_view> argv) const;
  static Result FindUnder(const CommandRow* row, std::span<const std::string_view> argv);

  std::vector<const CommandRow*> rows_;
  // Looked at for every command: a name lies at its hash, or behind others that have taken its place. A quarter is
  // full.
  std::vector<Name> names_ = std::vector<Name>(64);
  size_t name_count_ = 0;
  std::vector<const CommandRow*> renamed_commands_;
  std::unordered_map<const CommandRow*, const CommandRow*> parents_;
  std::vector<std::unique_ptr<std::string>> renamed_;
  struct OfModule {
    std::string_view module;
    uint32_t category = 0;
  };
  std::unordered_map<const CommandRow*, OfModule> of_modules_;
  std::vector<BitName<uint32_t>> categories_{AclCategoryNames().begin(), AclCategoryNames().end()};
};

// Null if the command is unknown, or has a wrong number of arguments.
inline const CommandRow* ExecutableRow(const CommandTable::Result& result, size_t argument_count) {
  if (result.found != CommandTable::Found::kYes || result.row->handler == nullptr) return nullptr;
  const int64_t arity = result.row->arity, count = static_cast<int64_t>(argument_count);
  return (arity > 0 ? count == arity : count >= -arity) ? result.row : nullptr;
}

// The keys of a request as ACLs check them and COMMAND GETKEYS reports them. For a request that its command accepts,
// both functions find the same keys. They return false and no keys if the request is malformed.
bool FindKeys(const CommandRow& row, std::span<const std::string_view> argv, std::vector<KeyPosition>& keys);
// As redirections find them, and in the order in which they are judged: keys that are counted come first (the target of
// ZUNIONSTORE after its sources), and a count is whatever digits it starts with.
bool FindRoutedKeys(const CommandRow& row, std::span<const std::string_view> argv, std::vector<KeyPosition>& keys);

}  // namespace tessera
