// Lists the values of a TAG field, in steps. The index may change between the steps.
#pragma once

#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "server/base/byte_budget.h"
#include "server/base/slice.h"
#include "server/search/engine/index.h"

namespace tessera::search {

class TagScan {
 public:
  // If `accepts` is given, only documents whose keys it accepts count.
  TagScan(uint16_t field, std::function<bool(std::string_view key)> accepts, ByteBudget& budget)
      : field_(field), accepts_(std::move(accepts)), budget_(budget) {}

  // Returns true when tags() is complete.
  bool Step(const Index& index, const Pause& pause);
  std::deque<std::string>& tags() { return tags_; }

 private:
  uint16_t field_;
  std::function<bool(std::string_view)> accepts_;
  ByteBudget& budget_;
  // A tag may have many documents before the first that counts, so a step can end in the middle of them.
  std::string next_tag_;
  DocId next_document_ = 0;
  std::deque<std::string> tags_;
};

}  // namespace tessera::search
