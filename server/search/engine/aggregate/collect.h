// The reducer that returns the rows of a group as a list of maps:
//
//   COLLECT n FIELDS (* | n @property ...) [DISTINCT] [SORTBY n @property [ASC | DESC] ...] [LIMIT offset count]
#pragma once

#include "server/search/engine/aggregate/reducers.h"

namespace tessera::search::aggregate {

struct NamedColumn {
  std::string name;  // empty for the column of LOAD *, which is a list of names and values
  size_t column = 0;
};

// As ParseReducer. `all_columns` gives the meaning of FIELDS *.
Reducer ParseCollect(std::span<const std::string> arguments, const std::function<size_t(std::string_view)>& column,
                     const std::function<std::vector<NamedColumn>()>& all_columns, std::string& error);

}  // namespace tessera::search::aggregate
