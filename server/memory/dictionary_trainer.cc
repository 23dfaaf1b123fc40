#include "server/memory/dictionary_trainer.h"

#include <sys/resource.h>
#include <unistd.h>
#include <zdict.h>

#include <algorithm>
#include <utility>

#include "server/base/thread.h"
#include "server/store/dictionary.h"

namespace tessera {
namespace {

constexpr size_t kDictionaryBytesMax = 110 << 10;
constexpr size_t kBytesPerSampleMax = 16 << 10, kHoldOutEvery = 7;
// The first dictionary should come soon. The later ones are a few percent better.
constexpr size_t kSampleBytesMin = 32 << 10, kFirstSampleBytes = 1 << 20, kSampleBytes = 4 << 20;
constexpr size_t kTrainingTableBytes = 12 << 20;
constexpr size_t kSkippedBytesMax = size_t{4} << 30;
constexpr size_t kRecentBytes = 1 << 20;
constexpr double kChangeFactor = 1.2, kBetterFactor = 0.96;
// A load or a pass can meet several kinds of data within seconds, and does not offer them as samples again.
constexpr int64_t kTrainEveryUs = 10'000'000, kTrainingsAtOnce = 8;

bool IsNear(double ratio, double other) { return ratio <= kChangeFactor * other && other <= kChangeFactor * ratio; }

}  // namespace

size_t DictionaryTrainer::SampleBytesWanted() const { return is_untrained() ? kFirstSampleBytes : kSampleBytes; }

void DictionaryTrainer::OnValue(std::string_view plain, size_t compressed_bytes) {
  recent_plain_ += plain.size();
  recent_compressed_ += compressed_bytes;
  if (recent_plain_ >= kRecentBytes) {
    recent_ratio_ = static_cast<double>(recent_compressed_) / static_cast<double>(recent_plain_);
    has_data_changed_ |= !IsNear(recent_ratio_, expected_ratio_) && !IsNear(recent_ratio_, ratio_at_training_);
    if (has_data_changed_) bytes_to_skip_ = 0;
    recent_plain_ = recent_compressed_ = 0;
  }
  bytes_to_skip_ -= std::min(bytes_to_skip_, plain.size());
  if (bytes_to_skip_ != 0 || plain.empty() || samples_.total_bytes >= SampleBytesWanted()) return;
  if (is_training() && !discards_result_) return;
  samples_.bytes.reserve(SampleBytesWanted() + kBytesPerSampleMax);
  plain = plain.substr(0, kBytesPerSampleMax);
  samples_.total_bytes += plain.size();
  // They are spread over all samples, because the data may change in between.
  if ((samples_.sizes.size() + samples_.held_out.size()) % kHoldOutEvery == 0) {
    samples_.held_out.emplace_back(plain);
    return;
  }
  samples_.bytes += plain;
  samples_.sizes.push_back(plain.size());
}

void DictionaryTrainer::TrainIfDue(const std::string& current, bool is_complete, int64_t now_us) {
  const size_t needed = !is_complete ? SampleBytesWanted() : is_untrained() ? kSampleBytesMin : kFirstSampleBytes;
  if (is_training() || samples_.total_bytes < needed || now_us < next_training_us_) return;
  next_training_us_ = std::max(next_training_us_, now_us - kTrainingsAtOnce * kTrainEveryUs) + kTrainEveryUs;
  ratio_at_training_ = recent_ratio_;
  try {
    result_ = SpawnTask([samples = std::exchange(samples_, {}), current] { return Train(samples, current); });
  } catch (const ThreadError&) {
    next_training_us_ = now_us + kTrainEveryUs;  // the process may start no more threads
  }
}

DictionaryTrainer::Result DictionaryTrainer::Train(const Samples& samples, std::string current) {
  constexpr int kNiceness = 5;
  setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), kNiceness);

  std::string content(std::min(kDictionaryBytesMax, samples.total_bytes / 10), '\0');
  const size_t bytes = ZDICT_trainFromBuffer(content.data(), content.size(), samples.bytes.data(), samples.sizes.data(),
                                             static_cast<unsigned>(samples.sizes.size()));
  content.resize(ZDICT_isError(bytes) != 0 ? 0 : bytes);
  const auto ratio_of = [&](std::string candidate) {
    store::Dictionary dictionary(std::move(candidate));
    std::string frames;
    size_t plain = 0;
    for (const std::string& sample : samples.held_out) {
      plain += sample.size();
      dictionary.AppendFrame(sample, frames);
    }
    return static_cast<double>(frames.size()) / static_cast<double>(plain);
  };
  const double before = ratio_of(std::move(current)), after = ratio_of(content);
  return after < kBetterFactor * before ? Result{std::move(content), after} : Result{std::nullopt, before};
}

std::optional<std::string> DictionaryTrainer::Poll(int64_t wait_us) {
  if (!is_training() || result_.wait_for(std::chrono::microseconds(wait_us)) != std::future_status::ready)
    return std::nullopt;
  Result result = result_.get();
  if (std::exchange(discards_result_, false)) return std::nullopt;
  if (!is_untrained()) bytes_to_skip_ = last_skip_ = std::min(4 * (last_skip_ + kSampleBytes), kSkippedBytesMax);
  expected_ratio_ = result.ratio;
  if (result.dictionary) ratio_at_training_ = recent_ratio_ = result.ratio;
  has_data_changed_ = false;
  recent_plain_ = recent_compressed_ = 0;
  return std::move(result.dictionary);
}

void DictionaryTrainer::Reset() {
  DictionaryTrainer before = std::exchange(*this, {});
  result_ = std::move(before.result_);  // its destructor would wait for the thread
  discards_result_ = is_training();
}

size_t DictionaryTrainer::memory_bytes() const {
  const size_t held_out_bytes = samples_.total_bytes - samples_.bytes.size();
  const size_t trained_bytes = discards_result_ ? kSampleBytes : SampleBytesWanted();  // it began before a Reset
  return samples_.bytes.capacity() + held_out_bytes + (is_training() ? trained_bytes + kTrainingTableBytes : 0);
}

}  // namespace tessera
