// The rules of `cluster-hash-prefixes`, and the slots that keys have under them. It is a value, and any number of
// threads may read it.
//
// A key that begins with a rule hashes as if that beginning were its hash tag. A `*` stands for one segment: the text
// up to the first occurrence of the rule's next character. A real hash tag wins. If several rules match, the shortest
// beginning counts, so the order of the rules does not matter, and no rule splits the keys of another.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/slot.h"

namespace tessera::cluster {

class HashPrefixes {
 public:
  // `text` has rules with spaces between them. Returns why they are invalid, or an empty text.
  static std::string_view Refusal(std::string_view text);
  static std::optional<HashPrefixes> Parse(std::string_view text);
  // The same rules always have the same text.
  std::string Text() const;
  // For messages: the text in quotes, or "none".
  std::string Description() const;

  Slot SlotOf(std::string_view key) const { return empty() ? OrdinarySlotOf(key) : SlotByRules(key); }
  // The key's hash tag, or else its beginning that a rule matches. Empty if the whole key is hashed.
  std::string_view TagOf(std::string_view key) const;

  bool empty() const { return rules_.empty(); }
  bool operator==(const HashPrefixes&) const = default;

 private:
  Slot SlotByRules(std::string_view key) const;

  std::vector<std::string> rules_;  // sorted and unique
};

}  // namespace tessera::cluster
