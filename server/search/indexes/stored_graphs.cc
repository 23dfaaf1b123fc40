#include "server/search/indexes/stored_graphs.h"

#include <fmt/format.h>

#include "server/search/engine/hashing.h"
#include "server/vectors/stored_links.h"

namespace tessera::search {
namespace {

constexpr size_t kGraphNameBytes = sizeof(uint64_t);

std::string NameOfGraph(const Schema& schema, uint16_t field) {
  constexpr uint64_t kFormatVersion = 1;
  const VectorOptions& vector = schema.fields[field].vector;
  const std::string definition = fmt::format("{} {} {} {} {} {} {}", field, vector.element_type, vector.dimensions,
                                             vector.metric, vector.m, vector.ef_construction, schema.name);
  const uint64_t hash = Fingerprint(definition, kFormatVersion);
  return {reinterpret_cast<const char*>(&hash), kGraphNameBytes};
}

StoredGraphs::Chunks ChunksOf(StoredLinks links) {
  return
      [links = std::move(links), next = size_t{0}]() mutable { return next < links->size() ? (*links)[next++] : ""; };
}

StoredGraphs::Chunks ChunksOf(const vectors::Index& index) {
  return [writer = vectors::LinkWriter(index)]() mutable { return writer.NextChunk(); };
}

}  // namespace

// Graphs that are not restored yet are passed on. A replica rewrites its AOF right after a full synchronisation.
StoredGraphs::Chunks StoredGraphs::Save() {
  std::map<std::string, Chunks> graphs;
  for (const auto& [name, links] : loaded_) graphs.emplace(name, ChunksOf(links));
  for (const auto& [name, live] : indexes_)
    for (const GraphBuilder& graph : live->graphs)
      if (live->schema().fields[graph.field()].vector.hnsw)
        graphs.emplace(NameOfGraph(live->schema(), graph.field()),
                       graph.stored() ? ChunksOf(graph.stored()) : ChunksOf(live->index.vectors(graph.field())));
  return [graphs = std::move(graphs)]() mutable {
    for (; !graphs.empty(); graphs.erase(graphs.begin()))
      if (const std::string chunk = graphs.begin()->second(); !chunk.empty()) return graphs.begin()->first + chunk;
    return std::string();
  };
}

void StoredGraphs::Load(std::string_view chunk) {
  if (chunk.size() <= kGraphNameBytes) return;
  auto& links = loaded_[std::string(chunk.substr(0, kGraphNameBytes))];
  if (links == nullptr) links = std::make_shared<std::vector<std::string>>();
  links->emplace_back(chunk.substr(kGraphNameBytes));
}

void StoredGraphs::HandOut() {
  for (const auto& [name, live] : indexes_) {
    if (!live->awaits_first_scan()) continue;
    for (GraphBuilder& graph : live->graphs) {
      const auto found = loaded_.find(NameOfGraph(live->schema(), graph.field()));
      if (found != loaded_.end() && live->schema().fields[graph.field()].vector.hnsw) graph.Expect(found->second);
    }
  }
  loaded_.clear();
}

}  // namespace tessera::search
