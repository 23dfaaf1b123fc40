// The steps of FT.AGGREGATE and FT.HYBRID as the command spells them. pipeline.h resolves their names.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "protocol/args.h"

namespace tessera::search::aggregate {

inline constexpr uint64_t kSortedRowsByDefault = 10;

struct Step {
  enum class Kind : uint8_t { kApply, kFilter, kGroup, kSort, kLimit };
  struct Property {
    std::string name;  // without the @
    bool descending = false;
  };
  struct Reduction {
    std::string function;
    std::vector<std::string> arguments;
    std::string alias;
  };

  Kind kind = Kind::kApply;
  std::string expression, alias;
  std::vector<Property> properties;  // of GROUPBY and SORTBY
  std::vector<Reduction> reductions;
  uint64_t offset = 0;
  std::optional<uint64_t> count;  // of LIMIT, or the MAX of SORTBY
};

// Reads what follows SORTBY.
std::vector<Step::Property> ReadSortOrder(protocol::ArgReader& args);

struct Steps {
  struct Load {
    std::string source;  // a name in the schema, a hash field, a JSON path, or __key
    std::string alias;
  };

  // Reads one step or LOAD clause. Returns false if the next argument begins neither. Errors go to `args`.
  bool ParseNext(protocol::ArgReader& args);
  bool Has(Step::Kind kind) const;
  // How many rows can affect the reply. Later rows only count towards its total.
  uint64_t RowsNeeded() const;

  std::vector<Load> loads;
  bool load_all = false;
  std::vector<Step> list;
};

}  // namespace tessera::search::aggregate
