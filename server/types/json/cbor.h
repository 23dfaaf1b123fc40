// CBOR (RFC 8949) as Redis 8.8 stores documents: JSON's types, and the typed arrays of RFC 8746. Tag 65536 marks an
// array of bfloat16.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace tessera::json {

// Nothing if the bytes are not one such value. The caller has to check that the strings are UTF-8.
std::optional<std::string> CborToText(std::string_view bytes);

}  // namespace tessera::json
