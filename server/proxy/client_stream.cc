#include "server/proxy/client_stream.h"

#include <algorithm>
#include <utility>

namespace tessera::proxy {

void ClientStream::Send(Part& part) {
  part.next_in_stream = nullptr;
  (oldest_ == nullptr ? oldest_ : newest_->next_in_stream) = &part;
  newest_ = &part;
  if (unsent_ == nullptr) unsent_ = &part;
  idle = {};
  HasOutput();
}

bool ClientStream::Produce(std::string& out, size_t limit) {
  if (!unsent_state_.empty() && (directives_.empty() || unsent_ != nullptr))
    directives_ += std::exchange(unsent_state_, {});
  if (!directives_.empty() && sent_of_part_ == 0) {
    const size_t bytes = std::min(limit, directives_.size());
    out.append(directives_, 0, bytes);
    Consume(directives_, bytes, 0);
    limit -= bytes;
  }
  while (unsent_ != nullptr && limit != 0) {
    const std::string_view bytes = std::string_view(unsent_->request).substr(sent_of_part_, limit);
    out.append(bytes);
    limit -= bytes.size();
    sent_of_part_ += bytes.size();
    transferred_ += bytes.size();
    if (sent_of_part_ < unsent_->request.size()) break;
    unsent_ = unsent_->next_in_stream;
    sent_of_part_ = 0;
  }
  return unsent_ != nullptr || !directives_.empty() || !unsent_state_.empty();
}

void ClientStream::OnData(std::string_view bytes) {
  received_ += bytes.size();
  transferred_ += bytes.size();
  const size_t buffered = buffered_bytes();
  bool expected = true;
  const bool valid = reader_.Read(bytes, [&](std::string_view reply, bool is_final) {
    if (reply[0] == '>') {
      listener_.OnPush(*this, reply);
    } else if (oldest_ != unsent_) {
      listener_.OnReply(*this, *std::exchange(oldest_, oldest_->next_in_stream), reply, is_final);
    } else {
      expected = false;
    }
    return expected && is_open();
  });
  listener_.OnReceived(static_cast<ptrdiff_t>(buffered_bytes() - buffered));
  if ((valid && expected) || !is_open()) return;
  Close();
  listener_.OnClosed(*this, Frame::kKill);
}

std::vector<ClientStream::Unanswered> ClientStream::TakeUnanswered() {
  std::vector<Unanswered> parts;
  for (bool has_left = true; oldest_ != nullptr; oldest_ = oldest_->next_in_stream) {
    has_left &= oldest_ != unsent_;
    parts.push_back({oldest_, has_left});
  }
  unsent_ = nullptr;
  return parts;
}

void ClientStream::GrantCredit() {
  for (; owes_credit(); received_ -= kCreditBytes) Signal(Frame::kCredit);
}

}  // namespace tessera::proxy
