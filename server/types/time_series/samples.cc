#include "server/types/time_series/samples.h"

#include <algorithm>
#include <utility>

#include "server/store/check.h"

namespace tessera::time_series {
namespace {

size_t BytesOf(const Chunk& chunk) { return sizeof(Chunk) + 2 * sizeof(void*) + chunk.data_bytes(); }

}  // namespace

size_t Samples::ChunkAt(int64_t time) const {
  const auto is_before = [time](const CopyOnWrite<Chunk>& chunk) { return chunk->last().time < time; };
  return static_cast<size_t>(std::partition_point(chunks().begin(), chunks().end(), is_before) - chunks().begin());
}

uint64_t Samples::EstimateCount(Interval interval) const {
  if (interval.from > interval.to) return 0;
  return std::min(stored_, (ChunkAt(interval.to) - ChunkAt(interval.from) + 1) * (stored_ / chunks_->size()));
}

uint64_t Samples::Count() const {
  if (empty() || chunks().front()->first_time() >= hidden_before_) return stored_;
  const auto is_hidden = [this](const Sample& sample) { return sample.time < hidden_before_; };
  return stored_ - static_cast<uint64_t>(std::ranges::count_if(chunks().front()->Decode(), is_hidden));
}

void Samples::Scan(Interval interval, Direction direction, const std::function<bool(Sample)>& visit) const {
  interval.from = std::max(interval.from, hidden_before_);
  if (interval.from > interval.to) return;
  const bool reverse = direction == Direction::kReverse;
  const size_t begin = ChunkAt(interval.from), end = std::min(ChunkAt(interval.to) + 1, chunks().size());
  for (size_t step = 0; begin + step < end; ++step) {
    const Chunk& chunk = *chunks()[reverse ? end - 1 - step : begin + step];
    if (chunk.first_time() > interval.to) continue;
    std::vector<Sample> samples = chunk.Decode();
    if (reverse) std::ranges::reverse(samples);
    for (const Sample& sample : samples)
      if (sample.time >= interval.from && sample.time <= interval.to && !visit(sample)) return;
  }
}

std::optional<Sample> Samples::First(Interval interval, Direction direction) const {
  std::optional<Sample> first;
  Scan(interval, direction, [&](Sample sample) {
    first = sample;
    return false;
  });
  return first;
}

void Samples::Append(Sample sample) {
  Chunks& all = chunks_.Edit();
  if (all.empty() || all.back()->count() == Chunk::kSamplesMax)
    bytes_ += BytesOf(*all.emplace_back(Chunk(compressed_)));
  Chunk& chunk = all.back().Edit();
  bytes_ -= BytesOf(chunk);
  chunk.Append(sample);
  bytes_ += BytesOf(chunk);
  ++stored_;
}

void Samples::Replace(size_t begin, size_t end, std::span<const Sample> samples) {
  Chunks& all = chunks_.Edit();
  STORE_CHECK(begin <= end && end <= all.size());
  for (size_t i = begin; i < end; ++i) {
    bytes_ -= BytesOf(*all[i]);
    stored_ -= all[i]->count();
  }
  // Equal parts, so that further insertions find space.
  const size_t parts = (samples.size() + Chunk::kSamplesMax - 1) / Chunk::kSamplesMax;
  const auto at = [&](size_t index) { return all.begin() + static_cast<ptrdiff_t>(index); };
  if (parts < end - begin) all.erase(at(begin + parts), at(end));
  if (parts > end - begin) all.insert(at(end), parts - (end - begin), CopyOnWrite(Chunk(compressed_)));
  for (size_t part = 0; part < parts; ++part) {
    Chunk chunk(compressed_);
    for (size_t i = part * samples.size() / parts; i < (part + 1) * samples.size() / parts; ++i)
      chunk.Append(samples[i]);
    bytes_ += BytesOf(chunk);
    all[begin + part] = CopyOnWrite(std::move(chunk));
  }
  stored_ += samples.size();
}

void Samples::PurgeHidden() {
  if (const int64_t before = std::exchange(hidden_before_, 0); before > 0) Erase({0, before - 1});
}

void Samples::Put(Sample sample) {
  if (sample.time < hidden_before_) PurgeHidden();
  if (empty() || sample.time > last().time) return Append(sample);
  const size_t index = ChunkAt(sample.time);
  std::vector<Sample> samples = chunks()[index]->Decode();
  const auto place = std::ranges::lower_bound(samples, sample.time, {}, &Sample::time);
  STORE_CHECK(place != samples.end());
  if (place->time == sample.time)
    *place = sample;
  else
    samples.insert(place, sample);
  // Hidden samples must stay within the first chunk, which may be split now.
  std::erase_if(samples, [this](const Sample& one) { return one.time < hidden_before_; });
  Replace(index, index + 1, samples);
}

uint64_t Samples::Erase(Interval interval) {
  PurgeHidden();
  const size_t begin = ChunkAt(interval.from), end = std::min(ChunkAt(interval.to) + 1, chunks().size());
  if (interval.from > interval.to || begin >= end) return 0;
  std::vector<Sample> kept = chunks()[begin]->Decode();
  if (end - begin > 1) std::ranges::copy(chunks()[end - 1]->Decode(), std::back_inserter(kept));
  std::erase_if(kept, [&](const Sample& sample) { return sample.time >= interval.from && sample.time <= interval.to; });
  const uint64_t before = stored_;
  Replace(begin, end, kept);
  return before - stored_;
}

void Samples::DropBefore(int64_t time) {
  if (time <= hidden_before_ || empty()) return;
  hidden_before_ = std::min(time, last().time);
  if (chunks().front()->last().time < hidden_before_) Replace(0, ChunkAt(hidden_before_), {});
}

}  // namespace tessera::time_series
