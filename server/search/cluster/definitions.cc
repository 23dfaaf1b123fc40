#include "server/search/cluster/definitions.h"

#include <utility>

#include "server/search/indexes/catalog.h"
#include "server/search/indexes/dictionaries.h"
#include "server/shards/shared_catalog.h"

namespace tessera::search {

std::string SharedIndexes::Encode(std::string_view name) {
  return Hash(name) == 0 ? "" : EncodeSchema(catalog_.indexes().find(name)->second->schema());
}

Error SharedIndexes::Check(std::string_view name, std::string_view body) {
  Schema schema;
  if (Error error = DecodeSchema(body, schema)) return error;
  if (schema.name != name) return "ERR The definition is of another index";
  return {};
}

Error SharedIndexes::Apply(std::string_view name, std::string_view body) {
  catalog_.Refresh();
  const std::string present = Encode(name);
  if (body == present) return {};
  if (body.empty()) {
    catalog_.Drop(name);
    return {};
  }
  Schema schema;
  if (Error error = DecodeSchema(body, schema)) return error;
  const bool scan = !present.empty() || !schema.skip_initial_scan;
  return catalog_.Put(std::move(schema), scan);
}

std::vector<std::string> SharedIndexes::Names() {
  std::vector<std::string> names;
  for (const auto& [name, hash] : Hashes()) names.push_back(name);
  return names;
}

uint64_t SharedIndexes::Hash(std::string_view name) {
  const auto found = Hashes().find(name);
  return found == hashes_.end() ? 0 : found->second;
}

const std::map<std::string, uint64_t, std::less<>>& SharedIndexes::Hashes() {
  if (hashed_generation_ == generation()) return hashes_;
  catalog_.Refresh();
  hashes_.clear();
  for (const auto& [name, live] : catalog_.indexes()) hashes_[name] = shards::StableHash(EncodeSchema(live->schema()));
  hashed_generation_ = generation();
  return hashes_;
}

Error SharedWords::Apply(std::string_view name, std::string_view body) {
  dictionaries_.Set(name, !body.empty());
  return {};
}

std::vector<std::string> SharedWords::Names() {
  std::vector<std::string> names;
  for (const auto& [name, place] : dictionaries_.entries()) names.emplace_back(name);
  return names;
}

uint64_t SharedWords::generation() { return dictionaries_.generation(); }

uint64_t SharedWords::Hash(std::string_view name) { return dictionaries_.entries().count(name); }

void ShareIndex(CommandContext& ctx, std::string_view name, DropDocuments documents) {
  const bool deletes = documents == DropDocuments::kYes;
  ctx.services.shared.Share(ctx, {kIndexLetter + std::string(name)}, deletes,
                            [deletes](protocol::ReplyWriter& reply, bool complete) {
                              deletes ? ReplyToDeletion(reply, complete) : reply.Ok();
                            });
}

void ShareWords(CommandContext& ctx, std::vector<std::string> names) {
  CatalogOf(ctx.services);  // so that it clears new dictionaries at the next FLUSHALL
  const int64_t count = std::ssize(names);
  for (std::string& name : names) name.insert(name.begin(), kWordLetter);
  ctx.services.shared.Share(ctx, std::move(names), /*cascades=*/false,
                            [count](protocol::ReplyWriter& reply, bool /*complete*/) { reply.Integer(count); });
}

void ReplyToDeletion(protocol::ReplyWriter& reply, bool complete) {
  if (complete) return reply.Ok();
  reply.Error("CLUSTERDOWN The index was dropped, but a shard did not answer and may keep its documents");
}

}  // namespace tessera::search
