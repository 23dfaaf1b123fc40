#include "server/tools/backup/download.h"

#include <fmt/format.h>

#include <utility>

#include "server/base/thread.h"
#include "server/tools/feed/snapshot_transfer.h"

namespace tessera::tools {

Download::Download(const Connector& connector, const Primary& node, std::string path)
    : link_(connector, node), prefixes_(node.hash_prefixes), file_{.path = std::move(path)} {
  error_ = SpawnTask([this] { return Run(); });
}

bool Download::WaitForStart(std::chrono::milliseconds timeout) const {
  return start_reply_.wait_for(timeout) == std::future_status::ready;
}

bool Download::WaitForEnd(std::chrono::milliseconds timeout) const {
  return error_.wait_for(timeout) == std::future_status::ready;
}

Error Download::Run() {
  link_.RequestSnapshot();
  std::optional<PsyncReply> reply;
  while (!reply) reply = link_.ReadPsyncReply();
  started_.set_value(reply->error);
  return reply->error.IsError() ? Error(link_.Describe(reply->error)) : Receive(reply->rest);
}

Error Download::Receive(std::string_view first_bytes) {
  FileWriter writer(file_.path);
  bool can_write = true;
  const auto count = [this](const persistence::RdbReader& reader) {
    if (!IsKey(reader.record())) return Error();
    slots_with_keys_.set(prefixes_.SlotOf(reader.record().entry.key));
    ++file_.keys;
    return Error();
  };
  const auto write = [&](std::string_view bytes) {
    can_write = writer.Append(bytes);
    bytes_ += bytes.size();
    keys_ = file_.keys;
  };
  AnyModule values;
  SnapshotTransfer transfer({.values = values, .on_record = count, .on_bytes = write, .skim = true});
  for (std::string_view bytes = first_bytes; !link_.failed(); bytes = link_.ReadBytes()) {
    if (const Error error = transfer.Read(bytes))
      return fmt::format("the snapshot of {} is invalid: {}", link_.address().Text(), error.text());
    if (transfer.has_ended() || !can_write) return writer.Finish(file_);
  }
  return link_.Describe(link_.Read());
}

}  // namespace tessera::tools
