// nodes.conf on disk: the core's text with a checksum among the variables of its last line, which Redis skips.
// Addresses are not covered, because users replace them with scripts when containers get new ones.
//   vars currentEpoch 3 lastVoteEpoch 2 checksum 0123456789abcdef
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tessera {

std::string WithNodesChecksum(std::string text);
// Undoes the changes of text editors: a byte order mark, UTF-16, other line breaks, spacing, empty lines and comments.
// It restores a missing last line break, unless the line may have been cut off.
std::string NormaliseNodesText(std::string_view text);
// Empty: it is complete and has no checksum or the right one. Otherwise what is wrong.
std::string CheckNodesChecksum(std::string_view text);
// Whether the text is complete and has a checksum that matches.
bool HasValidNodesChecksum(std::string_view text);

// Identify the contents of a nodes.conf. The empty lines that fill up the file do not count.
struct NodesSums {
  uint64_t whole = 0;
  uint64_t without_addresses = 0;
};
NodesSums SumsOfNodes(std::string_view text);

}  // namespace tessera
