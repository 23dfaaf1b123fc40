// Commands by number, so that what a user may run is a set of bits; and by the
// names that rules call them, which are their own whatever `rename-command`
// made of them. Built once.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/rows/categories.h"

namespace tessera {
class CommandTable;
}

namespace tessera::acl {

class CommandNumbers {
 public:
  explicit CommandNumbers(const CommandTable& table);

  struct Command {
    std::string name;  // "get", "config|get"
    uint32_t categories;
    size_t end;  // its subcommands have the numbers from its own to here
  };
  const std::vector<Command>& all() const { return commands_; }
  size_t size() const { return commands_.size(); }
  std::optional<size_t> Find(std::string_view name) const;  // in lower case
  uint32_t FindCategory(std::string_view name) const { return AclCategoryByName(categories_, name); }
  // The number of a command in the table.
  size_t Of(const CommandRow& row) const { return by_command_.at(&row); }

 private:
  void Add(const CommandTable& table, const CommandRow& row, const std::string& prefix);

  std::vector<BitName<uint32_t>> categories_;
  std::vector<Command> commands_;
  std::unordered_map<std::string, size_t> by_name_;
  std::unordered_map<const CommandRow*, size_t> by_command_;
};

}  // namespace tessera::acl
