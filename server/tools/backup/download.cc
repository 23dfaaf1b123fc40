#include "server/tools/backup/download.h"

#include <fmt/format.h>

#include <utility>

#include "cluster/base/slot.h"
#include "server/base/thread.h"

namespace tessera::tools {

Download::Download(const Connector& connector, const Primary& node, std::string path)
    : connection_(connector, node.connection->address()), file_{.path = std::move(path)} {
  HideFromSentinels(node, connection_);
  error_ = SpawnTask([this, of_valkey = node.info.Has("valkey_version")] { return Run(of_valkey); });
}

bool Download::WaitForStart(std::chrono::milliseconds timeout) const {
  return start_reply_.wait_for(timeout) == std::future_status::ready;
}

bool Download::WaitForEnd(std::chrono::milliseconds timeout) const {
  return error_.wait_for(timeout) == std::future_status::ready;
}

Error Download::Run(bool of_valkey) {
  const Reply reply = Request(of_valkey);
  started_.set_value(reply);
  return reply.IsError() ? Error(connection_.Describe(reply)) : Receive();
}

// Unlike SYNC, PSYNC has a reply, which the server sends when it takes the snapshot.
Reply Download::Request(bool of_valkey) {
  Reply reply = connection_.Call({"REPLCONF", "capa", "eof", "rdb-only", "1"});
  if (reply.IsError()) return reply;
  // Valkey writes field expiries only for a replica of version 9. Valkey 7 refuses this, and has none.
  if (of_valkey) connection_.Call({"REPLCONF", "version", "9.0.0"});
  connection_.SendCommand({"PSYNC", "?", "-1"});
  const std::string line = connection_.ReadLine();
  if (line.empty()) return connection_.Read();
  return {.type = line.starts_with("+FULLRESYNC") ? Reply::Type::kSimple : Reply::Type::kError, .text = line.substr(1)};
}

Error Download::Receive() {
  using persistence::RdbRead;
  // This line has the length or an end mark. Neither is needed, because an RDB has its own end.
  connection_.ReadLine();
  FileWriter writer(file_.path);
  persistence::RdbReader reader({.skim = true});
  AnyModule values;
  for (RdbRead next = RdbRead::kNeedMore; next != RdbRead::kEnd;) {
    std::string_view bytes = connection_.ReadBytes();
    if (bytes.empty()) return connection_.Describe(connection_.Read());
    reader.Feed(bytes);
    while ((next = reader.Next(&values)) == RdbRead::kRecord) {
      if (!IsKey(reader.record())) continue;
      slots_with_keys_.set(cluster::SlotOf(reader.record().entry.key));
      ++file_.keys;
    }
    if (next == RdbRead::kError)
      return fmt::format("the snapshot of {} is invalid: {}", connection_.address().Text(), reader.error().reason);
    if (next == RdbRead::kEnd) bytes.remove_suffix(reader.Rest().size());
    if (!writer.Append(bytes)) break;
    bytes_ += bytes.size();
    keys_ = file_.keys;
  }
  return writer.Finish(file_);
}

}  // namespace tessera::tools
