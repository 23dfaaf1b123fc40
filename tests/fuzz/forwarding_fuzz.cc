// The frames between nodes, and the merging of replies: frames mean the same whole and in pieces, and every merge of
// well-formed replies is one well-formed reply.
#include <cstdlib>
#include <list>

#include "cluster/transactions/participant.h"
#include "server/cluster/transactions/work.h"
#include "server/proxy/channel.h"
#include "server/proxy/info_totals.h"
#include "server/proxy/merges.h"
#include "server/proxy/statistics.h"
#include "server/proxy/wire.h"
#include "tests/fuzz/fuzz.h"

using namespace tessera;
using namespace tessera::proxy;

namespace {

class Recorder final : public Channel::Stream {
 public:
  std::string seen;

 private:
  bool Produce(std::string& /*out*/, size_t /*limit*/) override { return false; }
  void OnData(std::string_view bytes) override { seen += bytes; }
  void OnSignal(Frame frame) override { seen += static_cast<char>(frame); }
  void OnClosed(Frame how) override { seen += static_cast<char>(how); }
};

std::vector<std::string> ReadStreams(EventLoop& loop, std::string_view bytes, size_t piece) {
  std::list<Recorder> streams;
  const auto channel = std::make_shared<Channel>(
      loop, Channel::Events{[] {}, [&]() -> Channel::Stream& { return streams.emplace_back(); }, [](const auto&) {}});
  for (size_t at = 0; at < bytes.size(); at += piece) channel->Receive(bytes.substr(at, piece));
  channel->Fail("the input has ended");
  std::vector<std::string> seen;
  for (const Recorder& stream : streams) seen.push_back(stream.seen);
  return seen;
}

void CheckMerges(std::string_view bytes) {
  std::vector<std::string_view> replies;
  std::vector<NodeInfo> infos;
  ReplyReader().Read(bytes, [&](std::string_view reply, bool is_final) {
    replies.push_back(reply);
    infos.push_back({protocol::RawText(reply), !is_final});
    return true;
  });
  if (replies.empty()) return;
  static_cast<void>(InfoTotals(infos, 3, 6380));
  const Merge newest_entries = [](const Replies& all) { NewestLogEntries(all, 128); };
  for (const Merge merge :
       {AllSucceed, Sum, Minimum, SumOrAnySuccess, Longest, JoinTexts, newest_entries, HottestKeys, Maximum,
        NewestDenials, LatestSpikes, AllSpikes, SumHistograms, CombineDigests, AnyValue, JoinAggregates}) {
    protocol::OutputBuffer out;
    protocol::ReplyWriter writer(&out, 3);
    merge({{}, replies, out, writer});
    std::string merged;
    MoveOutput(out, out.size(), merged);
    if (merged.empty() || protocol::ReplyScanner().Scan(merged) != merged.size()) std::abort();
  }
}

// A record and its work come from another node or from a file. What is accepted means the same when it is written
// again.
void CheckTransaction(std::string_view bytes) {
  using cluster::transactions::Record;
  const std::optional<Record> record = Record::Decode(bytes);
  if (!record) return;
  if (Record::Decode(record->Encode()).value().Encode() != record->Encode()) std::abort();
  const auto rewritten = [](std::string_view work) {
    std::string items;
    transactions::ForEachItem(work, 16, [&items](transactions::Item item, int db, proxy::Argv argv) {
      item == transactions::Item::kFetch ? transactions::Excerpt::Parse(argv).AppendTo(items, db, argv[0])
                                         : transactions::AppendItem(items, item, db, argv);
      return true;
    });
    return items;
  };
  if (const std::string once = rewritten(record->bytes); rewritten(once) != once) std::abort();
}

std::string FrameOf(char stream, Frame frame, std::string_view payload = {}) {
  return std::string{stream, 0, 0, 0, 0, 0, 0, 0, static_cast<char>(payload.size()), 0, 0, static_cast<char>(frame)}
      .append(payload);
}

}  // namespace

std::vector<std::string> FuzzCorpus() {
  const std::string text =
      "# Memory\r\nm:5\r\nm_human:5B\r\n# CPU\r\nc:0.5\r\n# Keyspace\r\ndb0:keys=2,expires=1,avg_ttl=7\r\n";
  const std::string info = "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
  const std::string hot = "*1\r\n%3\r\n+count\r\n:1\r\n+total-net\r\n:4\r\n+by-net\r\n*4\r\n+a\r\n:3\r\n+b\r\n:1\r\n";
  std::string work;
  transactions::AppendItem(work, transactions::Item::kRun, 1, {"SET", "key", "value"});
  transactions::Excerpt{.head = 2, .names = {"member"}}.AppendTo(work, 0, "key");
  return {cluster::transactions::Record{false, 7, {7, 9}, {16000}, work}.Encode(),
          FrameOf(1, Frame::kOpen) + FrameOf(2, Frame::kOpen) + FrameOf(1, Frame::kData, "+OK\r\n") +
              FrameOf(2, Frame::kCredit) + FrameOf(1, Frame::kClose) + FrameOf(1, Frame::kData, "late"),
          info + info,
          hot + hot,
          ":1\r\n:9223372036854775807\r\n",
          "*2\r\n:1\r\n:0\r\n*1\r\n*2\r\n:0\r\n:7\r\n",
          "+00ff\r\n@-MOVED 1 x\r\n"};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  EventLoop loop;
  if (ReadStreams(loop, bytes, size + 1) != ReadStreams(loop, bytes, 1 + size % 13)) std::abort();
  CheckMerges(bytes);
  CheckTransaction(bytes);
  return 0;
}
