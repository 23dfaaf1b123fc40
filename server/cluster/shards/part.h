// The answering side of a query over all shards (query.h): the part of the keys that one request is about.
//
// The handler of the internal command begins a part, works on the keys that it includes, and begins its reply through
// it. The work may block the client in between. A part is a cheap handle, and can be copied. Loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "cluster/coverage/coverage.h"
#include "protocol/error.h"
#include "protocol/reply_writer.h"
#include "server/cluster/shards/wire.h"

namespace tessera::shards {

class Shards;

class ShardPart {
 public:
  // After an error, the handler replies with it, and does not use the part.
  Error Begin(const Shards& shards, const std::optional<Envelope>& envelope);

  // The part has no slots, so the handler can reply without any work.
  bool empty() const { return slots().none(); }
  // The keys are moving, and another node may report them too. The results must then name each key that they count.
  bool moving() const { return state_->envelope.scope.kind != cluster::coverage::Scope::Kind::kStable; }
  // Earlier attempts have failed because slots keep moving. A handler that works in slices should not pause now.
  bool at_once() const { return state_->envelope.at_once; }
  const cluster::SlotSet& slots() const { return state_->part.claim().slots; }
  // Whether the key is in the part's slots, and the client's user may read it.
  bool Includes(std::string_view key) const;

  // Begins a reply with this many results, which the caller then writes. If slots have moved since Begin, it replies
  // with an error instead and returns false.
  bool BeginReply(protocol::ReplyWriter& reply, size_t results) const;

 private:
  struct State {
    Envelope envelope;
    cluster::coverage::Part part;
    const Shards& shards;
  };
  // Empty while the part is of use to its query.
  std::string_view Refusal() const;

  std::shared_ptr<const State> state_;
};

inline constexpr std::string_view kSlotsMovedError = "TRYAGAIN Slots moved during the query";
inline constexpr std::string_view kTransactionsError = "TRYAGAIN The query could not pause transactions across shards";

}  // namespace tessera::shards
