// Samples the values that are being compressed, and trains a dictionary from them on a thread of its own.
//
// It trains again when the values compress worse or better than expected, and after ever larger amounts of them. A new
// dictionary is offered only if it beats the current one on samples that it was not trained with. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tessera {

class DictionaryTrainer {
 public:
  // The current dictionary has compressed this value to `compressed_bytes`.
  void OnValue(std::string_view plain, size_t compressed_bytes);
  // Takes the next values as samples.
  void ExpectChange() {
    has_data_changed_ = true;
    bytes_to_skip_ = 0;
  }
  // Starts a training if there are enough samples. With `is_complete`, no more values are coming for now.
  void TrainIfDue(const std::string& current, bool is_complete, int64_t now_us);
  bool is_training() const { return result_.valid(); }
  // Waits for the training for at most this long. Returns a better dictionary, once.
  std::optional<std::string> Poll(int64_t wait_us);
  // Whether no training has ended yet.
  bool is_untrained() const { return expected_ratio_ == 0; }
  // Whether a training runs whose result will probably compress the next values much better.
  bool is_worth_awaiting() const { return is_training() && (is_untrained() || has_data_changed_); }
  // Drops the samples, and the result of a running training.
  void Reset();
  size_t memory_bytes() const;

 private:
  struct Samples {
    std::string bytes;
    std::vector<size_t> sizes;
    std::vector<std::string> held_out;  // to judge the dictionary
    size_t total_bytes = 0;             // of both
  };
  struct Result {
    std::optional<std::string> dictionary;
    double ratio;  // of the better dictionary
  };
  static Result Train(const Samples& samples, std::string current);
  size_t SampleBytesWanted() const;

  Samples samples_;
  size_t bytes_to_skip_ = 0, last_skip_ = 0;  // until the next samples
  // The samples are only the starts of long values, so the whole values of the same data can have another ratio.
  double expected_ratio_ = 0, ratio_at_training_ = 0, recent_ratio_ = 0;
  bool has_data_changed_ = false;
  size_t recent_plain_ = 0, recent_compressed_ = 0;
  int64_t next_training_us_ = INT64_MIN;
  std::future<Result> result_;
  bool discards_result_ = false;
};

}  // namespace tessera
