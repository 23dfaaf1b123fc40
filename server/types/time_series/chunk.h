// Up to 1024 samples in order of time, compressed.
//
// Measurements are mostly short decimals, whose bits change a lot from 20.1 to 20.2. So a value is stored as the change
// of its digits if it has at most nine decimal places, and by Gorilla's code only otherwise:
//   sample = time (0 change-of-digits | 1 0 places:4 digits | 1 1 xor)
#pragma once

#include <cstdint>
#include <vector>

#include "server/types/time_series/bits.h"

namespace tessera::time_series {

struct Sample {
  int64_t time;
  double value;
};

class Chunk {
 public:
  static constexpr size_t kSamplesMax = 1024;

  explicit Chunk(bool compressed = true) : compressed_(compressed) {}
  // The sample must be later than the last one.
  void Append(Sample sample);
  std::vector<Sample> Decode() const;

  size_t count() const { return count_; }
  int64_t first_time() const { return first_time_; }
  const Sample& last() const { return last_; }
  size_t data_bytes() const { return bits_.bytes().size(); }

 private:
  struct Code {
    void Write(BitWriter& out, Sample sample);
    Sample Read(BitReader& in);

    TimeCode time;
    XorCode bits;
    int64_t digits = 0;
    unsigned places = 0;
  };

  BitWriter bits_;
  Code code_;
  int64_t first_time_ = 0;
  Sample last_ = {};
  uint32_t count_ = 0;
  bool compressed_;
};

}  // namespace tessera::time_series
