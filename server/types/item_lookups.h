// The reply of a command that looks up each of its items in one filter or sketch.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/types/item_steps.h"
#include "server/types/long_read.h"

namespace tessera {

// Replies with an array, for which it calls `answer(reply, value, item)` with each argument after the key. Many items
// are looked up on a worker, in a copy of `value`.
template <typename Value, typename Answer>
void ReplyForEachItem(CommandContext& ctx, const Value& value, Answer answer) {
  constexpr size_t kManyItems = 2048;
  const Argv items = ctx.argv.subspan(2);
  if (items.size() <= kManyItems || !MayReadOnWorker(ctx)) {
    ctx.reply.Array(std::ssize(items));
    for (ItemSteps steps(ctx); const std::string_view item : items) {
      answer(ctx.reply, value, item);
      steps.Count();
    }
    return;
  }
  std::vector<std::string> copies(items.begin(), items.end());
  RunLongRead(ctx, std::make_shared<ByteBudget>(),
              [value, answer, copies = std::move(copies)](protocol::ReplyWriter& reply) {
                reply.Array(std::ssize(copies));
                for (const std::string& item : copies) answer(reply, value, item);
              });
}

// For a filter that does not exist.
inline void ReplyWithAllAbsent(CommandContext& ctx) {
  ctx.reply.Array(std::ssize(ctx.argv) - 2);
  for (size_t i = 2; i < ctx.argv.size(); ++i) ctx.reply.Bool(false);
}

}  // namespace tessera
