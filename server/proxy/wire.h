// The contents of a stream (channel.h). The entry node sends RESP requests, and the owner sends their RESP replies.
//
// A request with an empty command name is a directive to the forwarded session, and has no reply. A client cannot send
// one, because the entry node forwards only commands that it knows. The owner's pushes use RESP3 with every client:
//
//   invalidate keys                for client-side caching
//   blocked milliseconds argv...   the request waits, for this long or for ever (0); argv continues it on another node
//   delegated 1                    the script may write to any shard
//   draws text                     the request was undone, and its next run needs these (EncodeDraws)
//   offset number                  the answer to kReportOffset
//   message|smessage channel text  a keyspace event, or a message to a shard channel
//   missed                         published messages may not have reached the entry node
//   synced number                  the answer to kSync
//   script flush code loaded       an answer to kFindScripts; `loaded` is 1 if it has come by SCRIPT LOAD
//   receipts                       the entry node should send kReceipt from now on
//   state numbers...               a PeerState; the first one precedes the first `synced`
//   gone client receiver           the receiver of kInvalidate does not exist
//
// The previous release uses this too during a rolling upgrade, and must understand what it receives.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "cluster/base/types.h"
#include "protocol/output_buffer.h"
#include "protocol/raw_reply.h"
#include "server/base/reused_buffer.h"
#include "server/rows/command_table.h"

namespace tessera {
struct Draws;
}

namespace tessera::proxy {

using Argv = std::span<const std::string_view>;

enum class Directive : char {
  kState = 's',       // the client's user, database and so on (session_state.h)
  kResume = 'r',      // stop skipping requests (forwarded_session.h)
  kQueue = 'q',       // argv...: opens a transaction, and adds the command if there is one
  kUnwatch = 'u',     // as UNWATCH
  kScript = 'l',      // code: adds it to the script cache
  kFieldset = 'f',    // name fields...: as HIMPORT PREPARE; without arguments, as HIMPORT DISCARDALL
  kWroteAll = 'w',    // WAIT counts all writes so far as this client's
  kAbandon = 'b',     // the entry node no longer drives the session's transaction across slots, or ends its pause
  kForget = 'g',      // all shards have committed that transaction
  kSpansSlots = 'v',  // see Session::spans_slots
  // For a session that ends while its client is idle (idle_streams.cc).
  kReportOffset = 'O',  // push the offset that WAIT would wait for
  kWroteUpTo = 'W',     // offset: as the client's former session has reported it
  kTouch = 'U',         // items: a script has read these keys
  // These apply to the next request.
  kAsking = 'a',
  kCaching = 'c',
  kRepeated = 'p',    // another node gets it too, and shows it to MONITOR and as a blocked client
  kShare = 'h',       // run it as CLUSTER APPLY does
  kCached = 'n',      // reply NOSCRIPT, without running it, unless its script is in the cache
  kOwner = 'o',       // slot: redirect it unless this node owns the slot
  kSlots = 'd',       // digest: reply OTHERSLOTS unless this node has exactly these slots, and none migrates
  kLock = 'k',        // id r|w slots route databases: it waits for this lock
  kTryLock = 't',     // the same, but it is refused instead of waiting
  kExtendLock = 'T',  // as kTryLock, for further slots of a lock that is held
  kDelegate = 'G',    // this node may run the script across shards (delegate.h)
  kDraws = 'z',       // text: those of its earlier runs
  kQuery = 'Q',       // resp: a query of a transaction that has locked all keys; it has this RESP version
  // These are questions (AppendQuestion). The next request is not executed, but gets the answer.
  kIsFull = 'F',      // whether it refuses commands because of maxmemory
  kHasLibrary = 'L',  // code: whether that library is shared, and in effect
  // These go on the first stream of a link, which belongs to no client.
  kSubscribers = 'S',  // kind name count
  kMonitor = 'M',      // 0 or 1
  kSync = 'Y',         // number
  kInvalidate = 'I',   // client receiver keys: for CLIENT TRACKING REDIRECT to a client of the owner
  kReceipt = 'R',      // on-bus pushed (receipts.h)
  // `flush` is the number of the sender's latest SCRIPT FLUSH (script_cache.h).
  kFirstFlush = 'H',   // flush: the two processes have had no link before
  kLatestFlush = 'X',  // flush
  kLoadScript = 'C',   // flush code
  kFindScripts = 'D',  // flush digests...
  // These have no effect here. Tessera 0.5.0 sends all three, and pushes `draws` only after the first.
  kReportDraws = 'y',
  kSettled = 'e',
  kUnsettled = 'x',
};

void AppendDirective(std::string& out, Directive directive, Argv arguments = {});
inline void AppendDirective(std::string& out, Directive directive, std::initializer_list<std::string_view> arguments) {
  AppendDirective(out, directive, Argv(arguments.begin(), arguments.size()));
}
// A whole request. Its reply is kYes or kNo.
void AppendQuestion(std::string& out, Directive question, std::initializer_list<std::string_view> arguments = {});
inline constexpr std::string_view kYes = ":1\r\n", kNo = ":0\r\n";
std::string EncodePush(Argv words);
inline std::string EncodePush(std::initializer_list<std::string_view> words) {
  return EncodePush(Argv(words.begin(), words.size()));
}
std::string EncodeDraws(const Draws& draws);
// Null if the text is not valid.
std::shared_ptr<Draws> ParseDraws(std::string_view text);
std::string DigestOfSlots(const cluster::SlotSet& slots);
// Null if the command is unknown, or has a wrong number of arguments.
const CommandRow* FindExecutable(const CommandTable& commands, Argv argv);
// 0 if the text is no number.
uint64_t NumberIn(std::string_view text);
// `words` are separated by blanks.
bool IsAmong(std::string_view word, std::string_view words);

// How long a request waits for a node that it can do without.
inline int64_t PatienceMs(int64_t node_timeout_ms) { return std::max<int64_t>(1000, node_timeout_ms / 15); }

// A node that has not answered a probe for so long does not count as reachable.
inline constexpr int64_t kSilenceMsMax = 2000;

// What a node reports of itself to the entry nodes (link_monitor.h). The defaults hold until its first report.
struct PeerState {
  static constexpr uint64_t kUnknown = UINT32_MAX;

  std::string Encode() const;
  static PeerState Parse(Argv numbers);
  bool is_publishing() const { return publishing % 2 == 1; }
  bool operator==(const PeerState&) const = default;

  bool has_clients = true;             // on proxy-port
  uint64_t publishing = 0;             // it grows when the node begins to publish, and when it has stopped
  uint64_t imported_keys = 0;          // by MIGRATE
  uint64_t missing_shards = kUnknown;  // that its proxy-port does not reach
};

// The most that a node buffers for one stream or client, whatever client-output-buffer-limit allows.
inline size_t BufferLimit(int64_t proto_max_bulk_len) { return (512 << 20) + static_cast<size_t>(proto_max_bulk_len); }

// Why the owner has not executed a request that may succeed later, or on another node.
enum class Refusal : uint8_t {
  kNone,
  kSkipped,
  kMoved,
  kAsk,
  kTryAgain,
  kUnavailable,
  kNoScript,
  kCrossShard,
  kOverdue
};
Refusal RefusalIn(std::string_view error);
// Without its code.
inline std::string_view ReasonIn(std::string_view error) { return error.substr(error.find(' ') + 1); }
inline constexpr std::string_view kSkippedError = "SKIPPED", kOtherSlotsError = "OTHERSLOTS";
// Precedes the reply of a script that has run, and whose error only looks like a refusal.
inline constexpr std::string_view kFinalMark = "@";

// Splits the owner's output into replies and pushes.
class ReplyReader {
 public:
  // Calls `take(reply, is_final)` for each complete one, until that returns false. Returns false for invalid input.
  template <typename Take>
  bool Read(std::string_view bytes, const Take& take) {
    const bool continues = !incomplete_.empty();
    if (continues) bytes = incomplete_.append(bytes);
    while (!bytes.empty()) {
      const size_t mark = bytes.starts_with(kFinalMark) ? 1 : 0;
      const size_t length = scanner_.Scan(bytes.substr(mark));
      if (length == protocol::ReplyScanner::kInvalid) return false;
      if (length == protocol::ReplyScanner::kIncomplete) break;
      if (!take(bytes.substr(mark, length), mark != 0)) return true;
      bytes.remove_prefix(mark + length);
    }
    if (continues)
      Consume(incomplete_, incomplete_.size() - bytes.size(), kKeptBytes);
    else if (!bytes.empty())
      incomplete_ = bytes;
    return true;
  }
  // With the spare capacity of a large reply, which would otherwise count as data.
  size_t buffered_bytes() const {
    return incomplete_.size() > kKeptBytes ? incomplete_.capacity() : incomplete_.size();
  }

 private:
  static constexpr size_t kKeptBytes = 1024;
  protocol::ReplyScanner scanner_;
  std::string incomplete_;
};

}  // namespace tessera::proxy
