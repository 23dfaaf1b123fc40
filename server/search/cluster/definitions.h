// The two kinds of state that search shares between nodes (server/shards/shared_catalog.h): the definition of each
// index, with its aliases and synonyms, and each word of a dictionary.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/execution/context.h"
#include "server/shards/shared_kind.h"
#include "server/store/section.h"

namespace tessera::search {

class Catalog;
class Dictionaries;

inline constexpr char kIndexLetter = 'i', kWordLetter = 'w';

class SharedIndexes final : public shards::SharedKind {
 public:
  // `section` is where the catalog stores the definitions.
  SharedIndexes(Catalog& catalog, const store::Section& section) : catalog_(catalog), section_(section) {}

  char letter() const override { return kIndexLetter; }
  std::string Encode(std::string_view name) override;
  Error Check(std::string_view name, std::string_view body) override;
  Error Apply(std::string_view name, std::string_view body) override;
  std::vector<std::string> Names() override;
  uint64_t generation() override { return section_.changes(); }
  uint64_t Hash(std::string_view name) override;

 private:
  const std::map<std::string, uint64_t, std::less<>>& Hashes();

  Catalog& catalog_;
  const store::Section& section_;
  std::map<std::string, uint64_t, std::less<>> hashes_;  // every query needs one
  uint64_t hashed_generation_ = 0;
};

// The names are those of Dictionaries::EntryFor.
class SharedWords final : public shards::SharedKind {
 public:
  explicit SharedWords(Dictionaries& dictionaries) : dictionaries_(dictionaries) {}

  char letter() const override { return kWordLetter; }
  std::string Encode(std::string_view name) override { return Hash(name) == 0 ? "" : "1"; }
  Error Check(std::string_view /*name*/, std::string_view /*body*/) override { return {}; }
  Error Apply(std::string_view name, std::string_view body) override;
  std::vector<std::string> Names() override;
  uint64_t generation() override;
  uint64_t Hash(std::string_view name) override;

 private:
  Dictionaries& dictionaries_;
};

// ---- These reply to a command that has made the change on this node.

enum class DropDocuments : uint8_t { kNo, kYes };
// The index was created, changed or dropped.
void ShareIndex(CommandContext& ctx, std::string_view name, DropDocuments documents = DropDocuments::kNo);
// Replies with the number of words that were added or removed.
void ShareWords(CommandContext& ctx, std::vector<std::string> names);

// The reply to FT.DROPINDEX DD. `complete`: every shard has confirmed it.
void ReplyToDeletion(protocol::ReplyWriter& reply, bool complete);

}  // namespace tessera::search
