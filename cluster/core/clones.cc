// Tells a node from its clone: a second process that was started from a copy of the node's files. A clone has the
// node's ID and the cluster's secret, so no proof (addresses.cc) helps. Each process therefore draws a random number,
// and the process that answers at the node's known address is the node. An inbound link from any other process is not
// trusted until the node has stopped answering there.
//
//   clone                      member                        original
//     |-- ping, process 7 ------>|
//     |                          |-- ping, question 1 --------->|
//     |                          |<-- pong, process 3, answer 1-|   both processes run at the same time
//     |<-- pong, original 3 -----|
//   leaves the bus
//
// The answer cannot be a late message of a process that has ended, so the verdict is final. It has to be: the clone's
// data is outdated, and it would otherwise take the node's place during the next restart.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {

// ---- which process calls ----

// 0 unless the node is connected at its known address, and has sent its number there.
uint64_t Core::Impl::ConnectedProcess(const NodeView& node) const {
  return node.outbound_connected ? links.at(node.outbound).process : 0;
}

bool Core::Impl::IsSameProcess(const Link& link, const NodeView& node) const {
  const uint64_t connected = ConnectedProcess(node);
  return link.process != 0 && link.process == (connected != 0 ? connected : node.process);
}

bool Core::Impl::IsOtherProcess(const Link& link, const NodeView& node) const {
  return link.introduced && ConnectedProcess(node) != 0 && !IsSameProcess(link, node);
}

// For an inbound link that has the node's credentials.
bool Core::Impl::ComesFromOriginal(const Received& r) const {
  const NodeView& node = *r.known;
  const Link& link = *r.link;
  if (IsSameProcess(link, node)) return true;
  if (link.original != 0 || ConnectedProcess(node) != 0) return false;
  // Without a proof, the credentials were its address.
  return !link.proven || SamePlace(EndpointFrom(r), node.endpoint);
}

// ---- the exchange ----

// Follows AddProof's decisions: the number accompanies each challenge and proof.
void Core::Impl::AddProcess(Link& link, const NodeView* peer, Extensions& x) {
  const bool asks = !link.inbound && !link.probe && link.process != 0 && peer != nullptr &&
                    peer->questions_answered < peer->questions_asked;
  if (!x.challenge && !x.proof && !asks && link.answer_owed == 0 && link.original == 0) return;
  x.process = {.number = process,
               .question = asks ? peer->questions_asked : 0,
               .answer = std::exchange(link.answer_owed, 0),
               .original = link.original};
}

void Core::Impl::LearnProcess(const Received& r, const Extensions& x) {
  Link& link = *r.link;
  link.introduced |= x.process || !(r.header.abilities & kProvesItself);
  if (x.process) {
    link.process = x.process->number;
    link.answer_owed = std::max(link.answer_owed, x.process->question);
  }
  NodeView* node = r.known;
  if (node == nullptr || link.inbound || link.probe || link.node != node) return;
  node->process = link.process;
  if (!x.process || x.process->answer <= node->questions_answered || x.process->answer > node->questions_asked) return;
  node->questions_answered = x.process->answer;
  RejectClonesOf(node);
}

// For a gossip message on an inbound link.
void Core::Impl::AskOriginal(const Received& r) {
  NodeView* node = r.known;
  Link& link = *r.link;
  if (r.sender != nullptr) link.question = 0;
  if (r.sender != nullptr || !link.introduced || link.question != 0 || IsSameProcess(link, *node)) return;
  link.question = ++node->questions_asked;
  link.claimed_id = node->id;
  link.target = EndpointFrom(r);
  if (ConnectedProcess(*node) != 0) SendPing(node->outbound, MessageType::kPing);
}

void Core::Impl::RejectClonesOf(NodeView* node) {
  for (auto& [id, link] : links) {
    const bool is_answered = link.question != 0 && link.question <= node->questions_answered;
    if (!is_answered || link.claimed_id != node->id || link.original != 0 || !IsOtherProcess(link, *node)) continue;
    link.original = node->process;
    link.node = nullptr;
    if (node->inbound == id) node->inbound = 0;
    if (node->claim && SamePlace(*node->claim, link.target)) node->claim.reset();
    RefuseClaim(node, link.target,
                fmt::format("that node still runs at {}:{}", node->endpoint.ip, node->endpoint.bus_port),
                "It was probably started from a copy of the node's data directory: stop it");
    SendPing(id, MessageType::kPong);
  }
}

// The node has moved to where a process was rejected, for example by CLUSTER MEET.
void Core::Impl::WithdrawRejections(const NodeView& node) {
  if (node.questions_asked == 0) return;
  for (auto& [id, link] : links)
    if (link.claimed_id == node.id && SamePlace(link.target, node.endpoint)) link.original = link.question = 0;
}

// ---- this process is the clone ----

// For a gossip message on an outbound link. A member that cannot reach the original may take a clone for the node. So
// a process leaves only if that member has never accepted it, or if more members reject it than accept it.
void Core::Impl::LearnRejection(const Received& r, const Extensions& x) {
  NodeView* member = r.sender;
  const bool rejects = x.process && x.process->original != 0 && x.process->original != process;
  const bool is_news = std::exchange(member->rejects_this_process, rejects) != rejects;
  if (!rejects) return;
  int balance = 0;
  for (const NodeView* node : nodes.all()) {
    if (node->outbound_connected && node->rejects_this_process)
      ++balance;
    else if (node != &me() && IsReachable(*node))
      --balance;
  }
  if (LastAnswerMs(*member) == 0 || balance > 0) return LeaveAsClone(*member);
  if (is_news)
    Say(Severity::kWarning,
        "Node {} takes another process for this node. Look for a server that was started from a copy of this node's "
        "data directory, and stop it",
        NodeName(*member));
}

void Core::Impl::LeaveAsClone(const NodeView& witness) {
  Say(Severity::kWarning,
      "Another process is running as node {}, reports node {} at {}:{}. This server was probably started from a copy "
      "of its data directory. It has disconnected from the other nodes, and accepts no writes. To replace that "
      "process, stop it and restart this server",
      me().id.view(), witness.id.view(), witness.endpoint.ip, MainPort(witness.endpoint));
  is_clone = true;
  while (!links.empty()) CloseLinkById(links.begin()->first);
  // Nothing is forwarded to a suspected node.
  for (NodeView* node : nodes.all())
    if (node != &me() && !Failed(*node)) node->flags |= kPfail;
  if (following) Emit(StopFollowing{});
  state_ok = false;
  map_changed = true;
}

bool Core::IsClone() const { return impl_->is_clone; }

bool Core::IsAcceptedByPrimary() const {
  const NodeView* primary = impl_->nodes.PrimaryOf(me());
  if (primary == nullptr || primary->rejects_this_process) return false;
  return LastAnswerMs(*primary) != 0 || primary->inbound != 0;
}

}  // namespace tessera::cluster
