// The keys, databases and key patterns that the arguments of a command name. The number of arguments must be valid.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "server/rows/command.h"

namespace tessera {

// Returns `otherwise` unless the text is the number of one of the databases.
int DatabaseIn(std::string_view text, int databases, int otherwise);
// The database that is selected after the command.
int DatabaseAfter(const CommandRow& row, const auto& argv, int db, int databases) {
  if (row.selects_database()) db = DatabaseIn(argv[1], databases, db);
  return db;
}
// The indexes of the arguments that name databases. COPY may repeat its option, and the last one counts.
std::vector<size_t> DatabaseArguments(const CommandRow& row, std::span<const std::string_view> argv);
// The indexes of the patterns of SORT: those of GET, and those of BY that have an asterisk.
std::vector<size_t> SortPatternArguments(const CommandRow& row, std::span<const std::string_view> argv);

struct RequestKey {
  std::string_view name;
  size_t index;  // of the argument
  int db;
  uint16_t flags;  // KeyFlag
};

// The keys in the order of FindRoutedKeys. The destination of MOVE or COPY has its own database.
class RequestKeys {
 public:
  using Argv = std::span<const std::string_view>;

  RequestKeys() = default;
  RequestKeys(const CommandRow& row, Argv argv, int db = 0, int databases = 1) { Find(row, argv, db, databases); }

  // Replaces the keys, and reuses their memory.
  const RequestKeys& Find(const CommandRow& row, Argv argv, int db = 0, int databases = 1);

  auto begin() const { return keys_.begin(); }
  auto end() const { return keys_.end(); }
  bool empty() const { return keys_.empty(); }
  const RequestKey& front() const { return keys_.front(); }

 private:
  std::vector<KeyPosition> positions_;
  std::vector<RequestKey> keys_;
};

}  // namespace tessera
