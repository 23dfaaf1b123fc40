// Turns a write with keys of several slots into commands of one slot each, as the Repetition of its definition says.
// Transactions across shards and a copy into a cluster both use it. The write must have succeeded as it is given.
#pragma once

#include <functional>
#include <span>
#include <string_view>

#include "server/rows/command.h"

namespace tessera {

// Gets a command whose key is its first argument.
using OneSlotSink = std::function<void(std::span<const std::string_view> command)>;

// Returns false, and calls nothing, unless the command has the same effect as one command for each of its keys.
bool RepeatForEachKey(const CommandRow& row, std::span<const std::string_view> argv, const OneSlotSink& add);

// LMOVE or RPOPLPUSH. The caller finds the element at one of the two ends.
struct ListMove {
  explicit ListMove(std::span<const std::string_view> argv);
  void Repeat(std::string_view element, const OneSlotSink& add) const;

  std::string_view from, to;
  bool from_head = false, to_head = true;
};

struct SetMove {
  explicit SetMove(std::span<const std::string_view> argv) : from(argv[1]), to(argv[2]), member(argv[3]) {}
  // `expiry_ms` is empty if the member has none.
  void Repeat(std::string_view expiry_ms, const OneSlotSink& add) const;

  std::string_view from, to, member;
};

}  // namespace tessera
