#include "server/clients/blocking.h"

#include <vector>

namespace tessera {

void Blocking::Block(Session& session, BlockKind kind, int64_t deadline_us,
                     std::function<void(Session&, WakeReason)> resume) {
  session.blocked = {.kind = kind, .deadline_us = deadline_us, .resume = std::move(resume)};
  blocked_.insert(&session);
  freeing_ += kind == BlockKind::kFreeing;
  if (deadline_us != 0) deadlines_.emplace(deadline_us, &session);
}

void Blocking::BlockUntil(Session& session, int64_t deadline_us, std::function<bool()> condition,
                          std::function<void(Session&, WakeReason)> resume) {
  Block(session, BlockKind::kExternal, deadline_us, std::move(resume));
  session.blocked.awaits_commit = false;
  conditions_[&session] = std::move(condition);
}

void Blocking::WakeSatisfied() {
  std::vector<Session*> satisfied;
  for (const auto& [session, condition] : conditions_)
    if (condition()) satisfied.push_back(session);
  for (Session* session : satisfied)
    if (conditions_.contains(session)) Wake(*session, WakeReason::kReady);
}

void Blocking::Wake(Session& session, WakeReason reason, uint64_t position) {
  // Its command waits on another node, which replies.
  if (session.via_proxy_port && session.blocked.kind == BlockKind::kKeys)
    return std::function(session.blocked.resume)(session, reason);
  if (!blocked_.contains(&session)) return;
  Answer(session, [resume = std::move(session.blocked.resume), reason](Session& waiting) { resume(waiting, reason); },
         position);
}

void Blocking::WakeWith(Session& session, std::string_view error) {
  if (blocked_.contains(&session)) Answer(session, [error](Session& waiting) { waiting.reply.Error(error); });
}

void Blocking::Answer(Session& session, const std::function<void(Session&)>& reply, uint64_t position) {
  const bool muted = session.blocked.muted;
  if (!session.blocked.awaits_commit) position = 0;
  Forget(session);
  const protocol::OutputBuffer::Mark before = session.out.End();
  const size_t replied = session.out.size();
  const uint64_t errors = session.reply.error_count();
  reply(session);
  if (session.reply.error_count() != errors && on_error_) on_error_(session);
  if (muted) session.reply.Discard(before);
  if (session.link != nullptr) {
    if (session.out.size() > replied) session.link->SubmitReply(session.out.size() - replied, position);
    session.link->OutputPending();
    session.link->Resume();
  }
}

void Blocking::WakeFreeing() {
  if (freeing_ == 0) return;
  const auto all = blocked_;
  for (Session* session : all)
    if (session->blocked.kind == BlockKind::kFreeing) Wake(*session, WakeReason::kReady);
}

void Blocking::Forget(Session& session) {
  if (blocked_.erase(&session) == 0) return;
  conditions_.erase(&session);
  deadlines_.erase({session.blocked.deadline_us, &session});
  freeing_ -= session.blocked.kind == BlockKind::kFreeing;
  if (session.blocked.kind == BlockKind::kKeys && key_wait_ended_) key_wait_ended_(session);
  session.blocked = {};
}

void Blocking::WakeForRoleChange(bool in_cluster) {
  const auto all = blocked_;
  for (Session* session : all) {
    const BlockKind kind = session->blocked.kind;
    if (kind != BlockKind::kWait && kind != BlockKind::kWaitAof && kind != BlockKind::kKeys) continue;
    const bool understands_redirections = in_cluster || session->follows;
    if (kind == BlockKind::kKeys && understands_redirections) continue;
    Wake(*session, WakeReason::kRoleChange);
    if (session->link != nullptr) session->link->CloseAfterReply();
  }
}

void Blocking::WakeExpired(int64_t now_us) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= now_us)
    Wake(*deadlines_.begin()->second, WakeReason::kTimeout);
}

bool ReplyIfForced(Session& session, WakeReason reason) {
  if (reason == WakeReason::kRoleChange) {
    session.reply.Error("UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)");
  } else if (reason == WakeReason::kUnblockError) {
    session.reply.Error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
  } else {
    return false;
  }
  return true;
}

}  // namespace tessera
