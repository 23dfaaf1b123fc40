#include "server/tools/deployment/router.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "protocol/split_args.h"

namespace tessera::tools {
namespace {

constexpr size_t kBatchBytes = 1 << 20;
constexpr size_t kKeyBytesShown = 128;

bool SetNoTouch(Connection& connection) { return !connection.Call({"CLIENT", "NO-TOUCH", "ON"}).IsError(); }

}  // namespace

Router::Router(const Connector& connector, const std::vector<Primary>& primaries, OnReply on_reply)
    : connector_(connector), on_reply_(std::move(on_reply)) {
  for (const Primary& primary : primaries) {
    nodes_.push_back({primary.connection.get()});
    member_ids_.insert(primary.view.id);
    prefixes_ = primary.hash_prefixes;
    for (size_t slot = 0; slot < owners_.size(); ++slot)
      if (primary.view.owned[slot]) owners_[slot] = &nodes_.back();
  }
}

bool Router::StopTouchingKeys() {
  touches_keys_ = false;
  bool have_all_agreed = true;
  for (const Node& node : nodes_) have_all_agreed &= SetNoTouch(*node.connection);
  return have_all_agreed;
}

Error Router::Add(Request request) {
  Node& owner = *owners_[prefixes_.SlotOf(request.key)];
  Enqueue(owner, {std::move(request)});
  while (queued_bytes_ >= kBatchBytes)
    if (Error error = Exchange()) return error;
  return {};
}

Error Router::Finish() {
  while (std::ranges::any_of(nodes_, [](const Node& node) { return !node.queued.empty() || !node.sent.empty(); }))
    if (Error error = Exchange()) return error;
  return {};
}

std::vector<Connection*> Router::connections() const {
  std::vector<Connection*> all;
  for (const Node& node : nodes_) all.push_back(node.connection);
  return all;
}

void Router::Enqueue(Node& node, Queued queued) {
  queued_bytes_ += sizeof queued + queued.request.commands.size();
  node.queued.push_back(std::move(queued));
}

// Reads the replies to the last batch, and sends the next. The requests that have to be repeated count as queued even
// after that, so that new ones do not pile up behind them.
Error Router::Exchange() {
  queued_bytes_ = 0;
  for (Node& node : nodes_) {
    for (Queued& queued : std::exchange(node.sent, {})) {
      const Reply reply = ReadOutcome(*node.connection, queued);
      if (Error error = Settle(node, std::move(queued.request), reply)) return error;
    }
  }
  if (std::exchange(must_pause_, false)) PauseBeforeRetry();
  for (Node& node : nodes_) SendQueued(node);
  return {};
}

void Router::SendQueued(Node& node) {
  std::string out;
  for (Queued& queued : node.queued) {
    queued.selects = std::exchange(node.database, queued.request.database) != queued.request.database;
    if (queued.selects) protocol::AppendCommand({"SELECT", std::to_string(node.database)}, &out);
    if (queued.asking) protocol::AppendCommand({"ASKING"}, &out);
    out += queued.request.commands;
  }
  node.connection->Send(out);
  node.sent = std::exchange(node.queued, {});
}

Reply Router::ReadOutcome(Connection& connection, const Queued& queued) {
  Reply outcome;
  for (size_t left = queued.request.replies + queued.selects + queued.asking; left > 0; --left) {
    Reply reply = connection.Read();
    if (outcome.IsError()) continue;
    const auto failed = std::ranges::find_if(reply.elements, &Reply::IsError);  // in a transaction
    outcome = std::move(failed != reply.elements.end() ? *failed : reply);
  }
  return outcome;
}

Error Router::Settle(Node& node, Request request, const Reply& reply) {
  const bool moved = reply.IsError() && IsErrorOf(reply.text, ErrorKind::kMoved);
  const bool asked = reply.IsError() && IsErrorOf(reply.text, ErrorKind::kAsk);
  // With synchronous replication, a slow replica causes this reply.
  const bool uncommitted = request.replies == 1 && reply.IsError() && IsErrorOf(reply.text, ErrorKind::kUncommitted);
  const bool full = waits_for_memory_ && reply.IsError() && IsErrorOf(reply.text, ErrorKind::kOutOfMemory);
  const bool may_repeat = moved || asked || uncommitted || full || IsTemporary(reply);
  if (may_repeat ? request.deadline && request.deadline->passed() : !on_reply_(request, reply))
    return fmt::format("key {}: {}", protocol::Quoted(request.key.substr(0, kKeyBytesShown)),
                       node.connection->Describe(reply));
  if (!may_repeat) return {};

  request.may_have_run |= uncommitted;
  must_pause_ |= request.deadline.has_value();
  if (!request.deadline) request.deadline.emplace(connector_.options.timeout_s);
  Node* next = &node;
  if (auto address = Address::Parse(reply.text.substr(reply.text.rfind(' ') + 1)); address && (moved || asked)) {
    if (address->host.empty()) address->host = node.connection->address().host;
    next = &NodeAt(*address);
  }
  if (moved) owners_[prefixes_.SlotOf(request.key)] = next;
  Enqueue(*next, {std::move(request), asked});
  return {};
}

Router::Node& Router::NodeAt(const Address& address) {
  for (Node& node : nodes_)
    if (node.connection->address() == address) return node;
  nodes_.push_back({&own_connections_.emplace_back(connector_, address)});
  ConfirmMember(own_connections_.back(), /*in_cluster=*/true, member_ids_);
  if (!touches_keys_) SetNoTouch(own_connections_.back());
  return nodes_.back();
}

}  // namespace tessera::tools
