#include "server/proxy/delegate.h"

#include <cassert>
#include <utility>

#include "server/clients/clients.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/proxy.h"
#include "server/proxy/session_state.h"

namespace tessera::proxy {

void Delegate::Run(const CommandRow& row, Argv argv, std::function<void(std::string_view reply)> done) {
  assert(!is_running());
  CopyState(forwarded_, session_);
  session_.draws = forwarded_.draws;
  if (!client_) {
    session_.link = this;
    session_.via_proxy_port = true;
    session_.overhead.CountIn(proxy_.services().clients.buffer_bytes());
    client_.emplace(proxy_, session_);
  }
  RequestQueue& queue = client_->queue();
  if (std::string state = EncodeState(session_); state != queue.state()) queue.SetState(std::move(state));
  cross_slot::RunCommand({*client_, row, argv});
  queue.CallWhenEmpty([this, done = std::move(done)] {
    done(session_.out.TakeAll());
    session_.out.ReleaseSpare();
  });
  queue.Pump();
}

void Delegate::Close() {
  if (client_) client_->Close();
}

}  // namespace tessera::proxy
