// The samples of a series, in chunks that copies share. Finding a time takes O(log n), and changing an old sample
// rewrites one chunk.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "server/base/copy_on_write.h"
#include "server/types/time_series/chunk.h"

namespace tessera::time_series {

inline constexpr int64_t kLastTime = INT64_MAX;

// Both ends are included.
struct Interval {
  int64_t from = 0, to = kLastTime;
};

enum class Direction : uint8_t { kForward, kReverse };

class Samples {
 public:
  using Chunks = std::vector<CopyOnWrite<Chunk>>;

  explicit Samples(bool compressed) : compressed_(compressed) {}

  bool empty() const { return chunks_->empty(); }
  // There must be a sample.
  const Sample& last() const { return chunks_->back()->last(); }
  uint64_t Count() const;
  // Counts whole chunks of the average size. There must be a sample.
  uint64_t EstimateCount(Interval interval) const;

  // Calls `visit` for each sample in the interval, until it returns false.
  void Scan(Interval interval, Direction direction, const std::function<bool(Sample)>& visit) const;
  std::optional<Sample> First(Interval interval, Direction direction) const;

  // Adds the sample, or replaces the one with its time.
  void Put(Sample sample);
  // Returns how many samples there were.
  uint64_t Erase(Interval interval);
  // For retention. O(1) unless a whole chunk goes. It never removes the last sample.
  void DropBefore(int64_t time);

  bool compressed() const { return compressed_; }
  const Chunks& chunks() const { return *chunks_; }
  size_t MemoryBytes() const { return bytes_; }

 private:
  // The first chunk that ends at or after `time`.
  size_t ChunkAt(int64_t time) const;
  void Append(Sample sample);
  // Puts chunks with these samples in the place of the chunks from `begin` to `end`.
  void Replace(size_t begin, size_t end, std::span<const Sample> samples);
  // Really removes what DropBefore has only hidden.
  void PurgeHidden();

  CopyOnWrite<Chunks> chunks_{Chunks()};
  int64_t hidden_before_ = 0;  // the first chunk may still hold such samples
  uint64_t stored_ = 0;
  size_t bytes_ = 0;
  bool compressed_;
};

}  // namespace tessera::time_series
