#include "server/search/cluster/definitions.h"

#include <utility>

#include "server/cluster/shards/shared_catalog.h"
#include "server/search/indexes/catalog.h"
#include "server/search/indexes/dictionaries.h"

namespace tessera::search {

std::string SharedIndexes::Encode(std::string_view name) {
  if (Hash(name) == 0) return "";
  return std::string(Encoded(name)) + (name == unscanned_name_ ? unscanned_remark_ : "");
}

std::string_view SharedIndexes::Encoded(std::string_view name) {
  if (Hash(name) == 0) return {};
  if (name != encoded_name_) EncodeAndHash(*catalog_.Find(name));
  return encoded_;
}

void SharedIndexes::EncodeAndHash(LiveIndex& live) {
  encoded_ = EncodeSchema(live.schema());
  encoded_name_ = live.schema().name;
  live.definition_hash = shards::StableHash(encoded_);
}

bool SharedIndexes::TakeSkipScanRemark(std::string_view name, std::string_view& body) {
  const std::string remark = SkipScanRemark(name);
  if (!body.ends_with(remark)) return false;
  body.remove_suffix(remark.size());
  return true;
}

std::string SharedIndexes::SkipScanRemark(std::string_view name) {
  return EncodeRemark(name, "SKIPINITIALSCAN " + std::to_string(Hash(name)));
}

void SharedIndexes::SkipScanOfNextChange(std::string_view name) {
  unscanned_name_ = name;
  unscanned_remark_ = name.empty() ? "" : SkipScanRemark(name);
}

Error SharedIndexes::Check(std::string_view name, std::string_view body) {
  TakeSkipScanRemark(name, body);
  if (!AddedSynonyms(Encoded(name), body).empty()) return {};
  Schema schema;
  if (Error error = DecodeSchema(body, schema)) return error;
  if (schema.name != name) return "ERR The definition is of another index";
  return {};
}

Error SharedIndexes::Apply(std::string_view name, std::string_view body) {
  if (body == Encoded(name)) return {};
  if (body.empty()) {
    catalog_.Drop(name);
    return {};
  }
  const bool scans_change = !TakeSkipScanRemark(name, body);
  for (const auto& [term, group] : AddedSynonyms(Encoded(name), body))
    catalog_.AddSynonyms(*catalog_.Find(name), std::string(group), {&term, 1}, scans_change);
  if (body == Encoded(name)) return {};
  Schema schema;
  if (Error error = DecodeSchema(body, schema)) return error;
  const bool scan = Hash(name) == 0 ? !schema.skip_initial_scan : scans_change;
  return catalog_.Put(std::move(schema), scan);
}

std::vector<std::string> SharedIndexes::Names() {
  catalog_.Refresh();
  std::vector<std::string> names;
  for (const auto& [name, live] : catalog_.indexes()) names.push_back(name);
  return names;
}

uint64_t SharedIndexes::generation() {
  catalog_.Refresh();
  return catalog_.generation();
}

std::vector<std::string> SharedIndexes::TakeChangedNames() { return catalog_.TakeChangedNames(); }

uint64_t SharedIndexes::Hash(std::string_view name) {
  catalog_.Refresh();
  const auto found = catalog_.indexes().find(name);
  if (found == catalog_.indexes().end()) return 0;
  LiveIndex& live = *found->second;
  if (live.definition_hash == 0) EncodeAndHash(live);
  return live.definition_hash;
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
  ctx.services.catalog.Share(ctx, {kIndexLetter + std::string(name)}, deletes,
                             [deletes](protocol::ReplyWriter& reply, bool complete) {
                               deletes ? ReplyToDeletion(reply, complete) : reply.Ok();
                             });
}

void ShareWords(CommandContext& ctx, std::vector<std::string> names) {
  CatalogOf(ctx.services);  // so that it clears new dictionaries at the next FLUSHALL
  const int64_t count = std::ssize(names);
  for (std::string& name : names) name.insert(name.begin(), kWordLetter);
  ctx.services.catalog.Share(ctx, std::move(names), /*cascades=*/false,
                             [count](protocol::ReplyWriter& reply, bool /*complete*/) { reply.Integer(count); });
}

void ReplyToDeletion(protocol::ReplyWriter& reply, bool complete) {
  if (complete) return reply.Ok();
  reply.Error("CLUSTERDOWN The index was dropped, but a shard did not answer and may keep its documents");
}

}  // namespace tessera::search
