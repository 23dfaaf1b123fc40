// A key that words of a similar English pronunciation share, after the rules of Lawrence Philips's Metaphone.
#pragma once

#include <string>
#include <string_view>

namespace tessera::search {

// `word` is in lower case. The key is empty if the word has no Latin letters.
std::string PhoneticKey(std::string_view word);

}  // namespace tessera::search
