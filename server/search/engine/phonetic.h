// A key that words of a similar pronunciation share: the primary key of Lawrence Philips's Double Metaphone. Redis
// also uses only that key, for documents and for queries.
#pragma once

#include <string>
#include <string_view>

namespace tessera::search {

// `word` is in lower case. The key is empty if the word has no Latin letters.
std::string PhoneticKey(std::string_view word);

}  // namespace tessera::search
