// Numbers as people read them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tessera::status {

std::string BytesText(uint64_t bytes);   // "1.5 GiB"
std::string CountText(uint64_t number);  // "12,345"
// "1 key", "2,000 keys". The default plural ends in s.
std::string Counted(uint64_t number, std::string_view singular, std::string_view plural = {});

}  // namespace tessera::status
