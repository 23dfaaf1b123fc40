// Counts the commands of clients, and keeps a random sample of the latest. Hot keys and busy clients are computed from
// it only when somebody asks. The distance between samples grows within each second, so a million requests in a second
// give only a thousand samples. Loop thread.
#pragma once

#include <cstdint>
#include <random>
#include <string>
#include <vector>

namespace tessera {

class RequestSampler {
 public:
  // A command that takes this long is always kept, and stands only for itself.
  static constexpr int64_t kSlowUs = 1000;
  static constexpr size_t kSamplesMax = 512, kTextBytesMax = 256;

  struct Sample {
    int64_t mono_us = 0, duration_us = 0;
    int64_t weight = 0;  // it stands for so many commands; 0 if it is unused
    int db = 0;
    bool has_key = false;
    bool is_cacheable = false;      // it reads a value that a client could keep
    std::string key, client, user;  // cut after kTextBytesMax
  };

  // A sample with names of the usual length allocates nothing.
  RequestSampler() {
    constexpr size_t kUsualBytes = 47;
    for (Sample& sample : samples_) {
      sample.key.reserve(kUsualBytes);
      sample.client.reserve(kUsualBytes);
    }
  }

  // Returns whether one of these commands is due to be sampled. Then call TakeWeight.
  bool Count(int64_t commands) { return (left_ -= commands) <= 0; }
  int64_t TakeWeight() {
    const int64_t weight = distance_ - left_;
    counted_ += weight;
    left_ = distance_ = 1 + static_cast<int64_t>(RandomBelow(16 + 4 * ++taken_this_second_));
    return weight;
  }
  // The oldest sample, to be overwritten.
  Sample& Next() { return samples_[next_++ % kSamplesMax]; }
  void BeginSecond() { taken_this_second_ = 0; }
  void Clear() { samples_.assign(kSamplesMax, {}); }
  size_t RandomBelow(size_t limit) { return random_() % limit; }

  int64_t commands() const { return counted_ + distance_ - left_; }
  const std::vector<Sample>& samples() const { return samples_; }

 private:
  int64_t left_ = 1, distance_ = 1, counted_ = 0;
  size_t taken_this_second_ = 0, next_ = 0;
  std::minstd_rand random_;  // NOLINT: the samples need not be unpredictable
  std::vector<Sample> samples_ = std::vector<Sample>(kSamplesMax);
};

}  // namespace tessera
