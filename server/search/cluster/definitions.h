// The two kinds of state that search shares between nodes (server/cluster/shards/shared_catalog.h): the definition of
// each index, with its aliases and synonyms, and each word of a dictionary.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/shards/shared_kind.h"
#include "server/execution/context.h"

namespace tessera::search {

class Catalog;
class Dictionaries;
struct LiveIndex;

inline constexpr char kIndexLetter = 'i', kWordLetter = 'w';

class SharedIndexes final : public shards::SharedKind {
 public:
  explicit SharedIndexes(Catalog& catalog) : catalog_(catalog) {}

  char letter() const override { return kIndexLetter; }
  std::string Encode(std::string_view name) override;
  Error Check(std::string_view name, std::string_view body) override;
  Error Apply(std::string_view name, std::string_view body) override;
  std::vector<std::string> Names() override;
  uint64_t generation() override;
  std::vector<std::string> TakeChangedNames() override;
  uint64_t Hash(std::string_view name) override;

  // SKIPINITIALSCAN: until this is called with an empty name, Encode marks the definition of `name`. A node that has
  // the present definition applies the marked one without a scan.
  void SkipScanOfNextChange(std::string_view name);

 private:
  std::string SkipScanRemark(std::string_view name);
  // Removes that remark from the end of `body`, and returns whether it was there.
  bool TakeSkipScanRemark(std::string_view name, std::string_view& body);
  // Without a remark. It lasts until the next call of any function.
  std::string_view Encoded(std::string_view name);
  void EncodeAndHash(LiveIndex& live);

  Catalog& catalog_;
  std::string unscanned_name_, unscanned_remark_;
  // The definition that was encoded last. Each change needs it several times, and synonyms can make it large.
  std::string encoded_name_, encoded_;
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
