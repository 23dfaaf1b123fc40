// The entry node's end of the stream from one client to one node. It sends parts, and matches the replies to them.
// Owned by the client's RequestQueue; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/proxy/channel.h"
#include "server/proxy/outbound_links.h"
#include "server/proxy/wire.h"

namespace tessera::proxy {

// A request to one node. Most commands have one part.
struct Part {
  enum class Kind : uint8_t {
    kRequest,
    // Of a transaction across slots. With a slot it may run twice, and without one it gets refusals as they are.
    kStep,
    kWait,  // it blocks until any part of its group is answered
  };

  std::string request = {};  // directives, and then one command; empty: see RequestQueue::EndHold
  int slot = -1;             // it goes to the owner of this slot; -1: to `node`, and only once
  bool writes = false;       // it must not run twice
  bool has_keys = false;
  bool moves_keys = false;    // MIGRATE
  bool is_spread = false;     // its node passes it on to the others, so CLUSTERDOWN does not mean that it has not run
  bool muted = false;         // CLIENT REPLY
  bool is_impatient = false;  // it fails if its node does not reply quickly
  bool hands_off = false;     // other clients may act on it, so it waits for the client's earlier writes
  bool has_script = false, has_several_slots = false;  // with these, its shard may reply kCrossShardError
  bool may_delegate = false;                           // it has that directive
  uint16_t silence_ms_max = 0;  // it fails if its node answers no probe for so long; 0: when the link is closed
  Kind kind = Kind::kRequest;
  std::shared_ptr<OutboundLink> node = {};  // with a slot: where it was redirected; in a Finish: where it has run
  bool asking = false;

  // ---- the outcome
  bool answered = false;
  bool refused = false;       // it has not run, and the reply is an error
  bool needs_shards = false;  // it has not run, and must be repeated as a transaction
  std::string reply = {};
  std::shared_ptr<Draws> draws = {};  // of a run that was undone

  // ---- of the queue and the stream
  bool in_group = false, has_code = false;
  uint32_t attempts = 0, redirections = 0;
  uint64_t number = 0;
  Part* next_in_stream = nullptr;
};

class ClientStream final : public Channel::Stream {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void OnReply(ClientStream& stream, Part& part, std::string_view reply, bool is_final) = 0;
    virtual void OnPush(ClientStream& stream, std::string_view push) = 0;
    // After the replies of one frame, with the change of buffered_bytes().
    virtual void OnReceived(ptrdiff_t buffered_bytes) = 0;
    virtual void OnClosed(ClientStream& stream, Frame how) = 0;
  };

  ClientStream(OutboundLink& link, Listener& listener) : link_(link.shared_from_this()), listener_(listener) {
    link.channel->Open(*this);
    AppendDirective(directives(), Directive::kSpansSlots);
    AppendDirective(directives(), Directive::kReportDraws);
  }

  const std::shared_ptr<OutboundLink>& link() const { return link_; }
  // For directives that precede all unsent parts.
  std::string& directives() {
    HasOutput();
    return directives_;
  }
  // It replaces an unsent state, so that a node that stalls does not make them pile up.
  void SetState(const std::string& directive) {
    HasOutput();
    unsent_state_ = directive;
  }
  // The part must stay in place until it is answered or taken back.
  void Send(Part& part);
  Part* oldest() const { return oldest_; }  // of the unanswered parts
  struct Unanswered {
    Part* part;
    bool has_left;
  };
  std::vector<Unanswered> TakeUnanswered();

  size_t buffered_bytes() const { return reader_.buffered_bytes(); }  // of an incomplete reply
  // The bytes that it has sent and received since the last call.
  size_t TakeTransferred() { return std::exchange(transferred_, 0); }
  bool owes_credit() const { return received_ >= kCreditBytes; }
  void GrantCredit();

  // Whether the part with that number, or an earlier one, is unanswered.
  bool Awaits(uint64_t number) const { return oldest_ != nullptr && oldest_->number <= number; }
  uint64_t last_write = 0, last_with_other_keys = 0;  // numbers of parts

  bool must_resume = false;  // the owner skips requests
  bool has_written = false;
  std::string confirmed;  // the condition of WAIT or WAITAOF that all these writes have met

  // Since its last part (idle_streams.cc).
  struct Idle {
    int64_t since_ms = 0;  // 0: not noticed yet
    bool has_requested_offset = false;
    std::optional<uint64_t> offset = {};
  } idle;

 private:
  bool Produce(std::string& out, size_t limit) override;
  void OnData(std::string_view bytes) override;
  void OnClosed(Frame how) override { listener_.OnClosed(*this, how); }

  const std::shared_ptr<OutboundLink> link_;
  Listener& listener_;
  std::string directives_, unsent_state_;
  Part *oldest_ = nullptr, *unsent_ = nullptr, *newest_ = nullptr;
  size_t sent_of_part_ = 0;  // bytes of `unsent_`
  ReplyReader reader_;
  size_t transferred_ = 0;
  size_t received_ = 0;  // bytes that are not credited yet
};

}  // namespace tessera::proxy
