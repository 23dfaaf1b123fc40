// What SSCAN, HSCAN and ZSCAN share: their options and the form of their reply.
#pragma once

#include <optional>
#include <string>

#include "protocol/glob.h"
#include "server/commands/data.h"
#include "server/execution/offload/work.h"

namespace tessera {

// Where a SCAN goes on, a position of at most 48 bits in the order of hashes. Clients get it enciphered: who knows
// hashes of his keys could find out the seed, and then make keys that all fall into one place. Cursors are read as
// strtoul reads them (a sign or nothing at all are fine), because clients were found to rely on it. Replies when it is
// none.
std::optional<uint64_t> ReadCursor(CommandContext& ctx, std::string_view text);

// As clients get it.
std::string CursorText(const CommandContext& ctx, uint64_t position);

// The reply of a SCAN: the cursor, known last, in front of the elements written since `mark`.
void EndScan(CommandContext& ctx, const protocol::OutputBuffer::Mark& mark, uint64_t position, int64_t found);

struct ElementScan {
  uint64_t cursor = 0;
  int64_t count = 10;
  std::string_view pattern = "*";
  bool bare = false;  // HSCAN ... NOVALUES, ZSCAN ... NOSCORES

  bool Matches(std::string_view element) const { return pattern == "*" || protocol::GlobMatch(pattern, element); }
};

// argv[3] onwards; replies and returns false when an option is wrong. `bare_word`: the command's word for elements
// without what belongs to them.
bool ReadElementScan(CommandContext& ctx, ElementScan& scan, std::string_view bare_word = {});

// Positions among elements are hashes of 64 bits. A cursor has the upper ones; what lies between may be seen twice.
inline constexpr int kPositionBitsLeftOut = 16;

// `step(position)` visits some elements, writes those that match, adds to `found` and returns the next position.
// Steps until about scan.count elements were looked at.
template <typename Step>
void ReplyElementScan(CommandContext& ctx, const store::Object& value, const ElementScan& scan, Step step) {
  if (Offloaded(ctx, WorkOf(value, static_cast<uint64_t>(scan.count)))) return;
  ctx.reply.Array(2);
  const auto mark = ctx.reply.Defer();
  uint64_t position = scan.cursor << kPositionBitsLeftOut;
  int64_t looked_at = 0, found = 0;
  do {
    position = step(position, looked_at, found);
  } while (position != 0 && (looked_at < scan.count || position >> kPositionBitsLeftOut <= scan.cursor));
  EndScan(ctx, mark, position >> kPositionBitsLeftOut, found);
}

inline void ReplyEmptyScan(CommandContext& ctx) {
  ctx.reply.Array(2);
  ctx.reply.Bulk("0");
  ctx.reply.Array(0);
}

}  // namespace tessera
