// Commands that finish later (WAIT, CLIENT PAUSE's victims apart): who waits, until when, and how they are answered.
// A blocked session's pipeline rests until its command is answered. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "server/clients/session.h"

namespace tessera {

class Blocking {
 public:
  // `deadline_us` monotonic, 0 = never. `resume` answers the command; it is called exactly once unless the client
  // leaves.
  void Block(Session& session, BlockKind kind, int64_t deadline_us, std::function<void(Session&, WakeReason)> resume);
  // Blocks it as kExternal until WakeSatisfied finds that the condition holds. The reply must show no data.
  void BlockUntil(Session& session, int64_t deadline_us, std::function<bool()> condition,
                  std::function<void(Session&, WakeReason)> resume);
  void WakeSatisfied();  // in each loop iteration, if has_conditions()
  bool has_conditions() const { return !conditions_.empty(); }
  // `position` is for SessionLink::SubmitReply.
  void Wake(Session& session, WakeReason reason, uint64_t position = SessionLink::kAllChanges);
  // With an error in place of the command's own answer.
  void WakeWith(Session& session, std::string_view error);
  void WakeFreeing();             // those that wait for memory to be freed
  void Forget(Session& session);  // the client left
  void WakeExpired(int64_t now_us);
  // This server follows a new primary. Clients that wait for keys or replicas get an error and are disconnected.
  // A client that waits for keys and understands redirections is skipped: the caller must redirect it.
  void WakeForRoleChange(bool in_cluster);
  int64_t NextDeadlineUs() const { return deadlines_.empty() ? 0 : deadlines_.begin()->first; }
  size_t size() const { return blocked_.size(); }
  size_t with_deadline() const { return deadlines_.size(); }
  const std::set<Session*>& all() const { return blocked_; }
  // Who keeps the queues of keys hears when a wait for keys ends, however it ends.
  void WhenKeyWaitEnds(std::function<void(Session&)> listener) { key_wait_ended_ = std::move(listener); }
  // Called when a blocked command has been answered with an error.
  void OnError(std::function<void(Session&)> listener) { on_error_ = std::move(listener); }

 private:
  void Answer(Session& session, const std::function<void(Session&)>& reply, uint64_t position = SessionLink::kAllChanges);

  std::set<std::pair<int64_t, Session*>> deadlines_;
  std::set<Session*> blocked_;
  std::map<Session*, std::function<bool()>> conditions_;
  size_t freeing_ = 0;  // of those, BlockKind::kFreeing
  std::function<void(Session&)> key_wait_ended_, on_error_;
};

// Writes the error of a wait that did not end by itself (CLIENT UNBLOCK ERROR, role change); false if it did.
bool ReplyIfForced(Session& session, WakeReason reason);

}  // namespace tessera
