// The links of an Index as bytes, without its vectors. A node is identified by the fingerprint of its vector, so the
// links fit an index that has the same vectors in any order and under any labels.
//
//   chunk  = node+
//   node   = fingerprint:8 level:1 layer{level + 1}     bit 7 of the level marks the entry of the graph
//   layer  = count:2 neighbour:4{count}                 only the earlier nodes, because every link has its reverse
//
// Numbers are little-endian. The nodes are numbered from 0, through all chunks.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "server/base/resumable.h"
#include "server/vectors/index.h"

namespace tessera::vectors {

// It works on an O(1) copy, so the index may change meanwhile.
class LinkWriter {
 public:
  explicit LinkWriter(const Index& index)
      : links_(index.graph_.links()), labels_(index.labels_), entry_(index.graph_.entry()) {}
  // Empty after the last one.
  std::string NextChunk();

 private:
  Links links_;
  Labels labels_;
  Slot entry_, next_ = 0;
};

// Gives stored links to an HNSW index that has none yet. The neighbours of nodes that the index lacks are linked with
// each other, and vectors without a stored node stay unlinked. Nothing is linked if the chunks are damaged, or if
// more than a quarter of their nodes are missing. In the pauses, vectors may only be appended, retired or relabelled.
class LinkReader {
 public:
  LinkReader(Index& index, std::span<const std::string> chunks)
      : index_(index), chunks_(chunks), links_(index.graph_.links()) {}
  Resumable Run();

 private:
  static constexpr uint32_t kNone = UINT32_MAX;
  struct Node {
    Slot slot = kNone;
    int level = 0;
  };

  Resumable MatchNodes();
  Resumable MoveMatchesToFront();
  Resumable ReadLinks();
  Resumable Repair();
  void PrefetchLinksOf(std::string_view numbers) const;
  void AddLink(uint32_t number, uint32_t earlier, int layer);

  Index& index_;
  const std::span<const std::string> chunks_;
  std::vector<Node> nodes_;
  std::vector<uint32_t> node_of_slot_;
  size_t matched_ = 0;
  bool damaged_ = false;
  Links links_;
  Slot entry_ = 0;
  std::map<std::pair<uint32_t, int>, std::vector<Slot>> orphans_;  // by missing node and layer
};

}  // namespace tessera::vectors
