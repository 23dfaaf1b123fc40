// Makes the script caches of all nodes look like one to the clients of proxy-port. It needs no disk and no agreement.
//
// SCRIPT LOAD sends its script to all nodes. A node that still lacks a script requests it from the others before it
// starts the client's command. So the entry node has every script that its clients run.
//
// Each SCRIPT FLUSH has a higher number than the one before, and every message carries the sender's latest number. A
// node that has missed a flush thus makes up for it, and cannot spread its old scripts. Owned by Proxy; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <string_view>
#include <vector>

#include "server/proxy/outbound_links.h"
#include "server/proxy/wire.h"

namespace tessera::proxy {

class Events;
class InboundLink;

class ScriptCache {
 public:
  ScriptCache(Scripts& scripts, ClusterShell& cluster, Events& events)
      : scripts_(scripts), cluster_(cluster), events_(events) {}

  // The digests that the request uses and this node lacks. For EXEC, those of the queued commands.
  std::vector<std::string> MissingFor(const Session& session, const CommandRow& row, Argv argv) const;
  // Calls `done` when this node has the scripts, or when the responsive nodes have replied without them.
  void Fetch(std::vector<std::string> digests, std::function<void()> done);

  // These repeat a change of this node's cache on the other nodes.
  void SpreadLoad(std::string_view code);
  void SpreadFlush();
  // Whether some node has yet to confirm a load.
  bool is_spreading() const { return unconfirmed_loads_ != 0; }

  // ---- for the links
  void OnLinkUp(const OutboundLink& link, bool was_cut_off);
  // Returns false for another directive, or a malformed one.
  bool Obey(InboundLink& link, Directive directive, Argv arguments);
  void OnScript(uint64_t flush, std::string_view code, bool is_loaded);
  // A flush must wait for the end of a running script.
  void FlushIfDue();

 private:
  struct Lookup {
    std::vector<std::string> digests;
    std::function<void()> done;  // empty once it has been called
  };

  template <typename Arguments>
  void AddMissing(const CommandRow& row, const Arguments& argv, std::vector<std::string>& missing) const;
  std::string Encode(Directive directive, std::vector<std::string_view> arguments = {}) const;
  std::string Encode(const Lookup& lookup) const;
  void CatchUp(uint64_t flush);
  void SendScripts(InboundLink& link, Argv digests);

  Scripts& scripts_;
  ClusterShell& cluster_;
  Events& events_;
  std::list<Lookup> lookups_;
  uint64_t latest_flush_ = 0;  // 0: this process knows of none
  bool is_flush_due_ = false;
  size_t unconfirmed_loads_ = 0;
};

}  // namespace tessera::proxy
