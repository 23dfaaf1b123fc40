// Numbers as people read them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tessera::status {

std::string BytesText(uint64_t bytes);   // "1.5 GiB"
std::string CountText(uint64_t number);  // "12,345"
// "1 key", "2,000 keys". The default plural ends in s.
std::string Counted(uint64_t number, std::string_view singular, std::string_view plural = {});
std::string DurationText(int64_t usec);                // "1.5 ms"
std::string PercentText(int64_t part, int64_t whole);  // "2.5%", "40%"
std::string UtcText(int64_t unix_s);
// "a, b and c". A longer list ends in "and 5 more".
std::string ListText(const std::vector<std::string>& items, std::string_view conjunction);

// A user's text, shortened. Bytes that could move the cursor or reorder a line become \xHH.
std::string Printable(std::string_view text);

}  // namespace tessera::status
