#include "server/tools/restore.h"

#include <fmt/core.h>

#include <algorithm>

#include "cluster/slot.h"
#include "server/base/clock.h"
#include "server/config/options.h"
#include "server/status/units.h"
#include "server/tools/key_writer.h"
#include "server/tools/rdb_file.h"
#include "server/tools/restore_target.h"
#include "server/tools/sources.h"
#include "server/types/all.h"
#include "server/values/value_builder.h"

namespace tessera::tools {
namespace {

class Restore {
 public:
  Restore(const Arguments& arguments, const Connector& connector)
      : arguments_(arguments), connector_(connector), target_(connector, progress_) {}

  Error Run() {
    for (const std::string& path : arguments_.paths)
      if (Error error = AddSources(path, sources_)) return error;
    if (sources_.empty()) return "there is no RDB file to restore";
    // Report a wrong address or password before the long check of the files.
    if (!arguments_.only_check)
      if (Error error = Connect()) return error;
    for (const Source& source : sources_)
      if (Error error = Verify(source)) return error;
    if (arguments_.only_check) {
      progress_.Conclude("The files are valid: " + Summary(contents_.keys));
      return {};
    }
    // The target may have changed meanwhile.
    if (Error error = Connect()) return error;
    if (Error error = target_.CheckFits(contents_)) return error;
    if (const Error error = Write())
      return error.text() + "\nThe restore is incomplete. Remove the cause, then repeat it with --overwrite.";
    return all_defined_ ? "" : "the keys are restored, but the target has refused the functions or indexes named above";
  }

 private:
  // The object is null for a string.
  using OnKey = std::function<Error(const RdbRecord& record, const store::Object* object)>;

  Error Connect() {
    if (Error error = target_.Connect(arguments_.address)) return error;
    return arguments_.overwrite ? Error() : target_.CheckEmpty();
  }

  // Builds each value as a server would, which also converts the formats of other servers and versions.
  Error ReadKeys(const Source& source, const OnKey& on_key, Sha256* sha256, Definitions* definitions) {
    ValueBuilder values(options_.config(), AllTypes(), 0);
    const auto on_record = [&](const persistence::RdbReader& reader) -> Error {
      const RdbRecord& record = reader.record();
      if (!values.error().empty())
        return fmt::format("{}: {}", source.path, persistence::RefusalOf(record, values.error()).ToText());
      if (record.kind == RdbRecord::Kind::kString) return on_key(record, nullptr);
      if (record.kind == RdbRecord::Kind::kValue) return on_key(record, values.Take().object.get());
      const Error error = definitions != nullptr ? definitions->Add(record) : Error();
      return error ? fmt::format("{}: {}", source.path, error.text()) : "";
    };
    const auto on_bytes = [&](std::string_view bytes) {
      if (sha256 != nullptr) sha256->Add(bytes);
      ShowProgress();
    };
    return ScanRdb(source.path, {.values = values, .on_record = on_record, .on_bytes = on_bytes});
  }

  void ShowProgress() {
    if (!writing_) return progress_.Update("Verified " + status::Counted(contents_.keys, "key"));
    progress_.Update(fmt::format("Sent {} of {} ({}%)", status::CountText(sent_),
                                 status::Counted(contents_.keys, "key"),
                                 sent_ * 100 / std::max<uint64_t>(contents_.keys, 1)));
  }

  bool HasExpired(const RdbRecord& record) const {
    return record.entry.expiry_ms != persistence::kNoExpiry && record.entry.expiry_ms <= start_ms_;
  }

  Error Verify(const Source& source) {
    progress_.Note("Verifying " + source.path);
    bool has_foreign_keys = false;
    const auto count = [&](const RdbRecord& record, const store::Object* object) -> Error {
      ++(HasExpired(record) ? contents_.expired_keys : contents_.keys);
      if (HasExpired(record)) return {};
      const cluster::Slot slot = cluster::SlotOf(record.entry.key);
      has_foreign_keys |= !source.slots[slot];
      contents_.last_database = std::max(contents_.last_database, record.database);
      contents_.longest_string = std::max<uint64_t>(contents_.longest_string, record.value.size());
      contents_.slot_bytes[slot] += record.entry.key.size() + (object ? object->MemoryBytes() : record.value.size());
      if (contents_.sample_key.empty()) contents_.sample_key = record.entry.key;
      return {};
    };
    Sha256 sha256;
    if (Error error = ReadKeys(source, count, &sha256, &contents_.definitions)) return error;
    if (!source.sha256.empty() && sha256.Finish() != source.sha256)
      return fmt::format("{} does not have the checksum that the MANIFEST lists", source.path);
    if (has_foreign_keys) with_foreign_keys_.push_back(&source);
    return {};
  }

  Error Write() {
    const std::string target = target_.primaries().Description();
    if (arguments_.overwrite) {
      progress_.Note("Deleting the data of " + target);
      if (Error error = target_.DeleteEverything()) return error;
    }
    progress_.Note(fmt::format("Restoring {} into {}", status::Counted(contents_.keys, "key"), target));
    writing_ = true;
    // Indexes come first, because some do not scan the keys that exist already.
    all_defined_ = target_.Define(contents_.definitions);
    const auto writer =
        std::make_unique<KeyWriter>(connector_, target_.primaries().reached, target_.argument_bytes_max());
    for (const Source& source : sources_)
      if (Error error = WriteKeys(source, source.slots, *writer)) return error;
    // A node's copy of another's key may be old or partial. It counts only if the owner's file lacks the key.
    for (const Source* source : with_foreign_keys_)
      if (Error error = WriteKeys(*source, ~source->slots, *writer)) return error;
    if (Error error = target_.Confirm(writer->connections())) return error;

    progress_.Conclude(fmt::format("Restored {} into {}", Summary(sent_ - writer->skipped()), target));
    if (writer->skipped() > 0)
      progress_.Conclude(fmt::format("Skipped {} that an earlier file or a client had written first",
                                     status::Counted(writer->skipped(), "key")));
    return {};
  }

  Error WriteKeys(const Source& source, const SlotSet& slots, KeyWriter& writer) {
    const auto write = [&](const RdbRecord& record, const store::Object* object) -> Error {
      if (HasExpired(record) || !slots[cluster::SlotOf(record.entry.key)]) return {};
      ++sent_;
      return writer.Write(record, object);
    };
    if (Error error = ReadKeys(source, write, nullptr, nullptr)) return error;
    return writer.Finish();
  }

  std::string Summary(uint64_t keys) const {
    std::string text = status::Counted(keys, "key");
    if (contents_.expired_keys > 0)
      text += fmt::format(" (without {} expired)", status::CountText(contents_.expired_keys));
    if (!all_defined_) return text;
    if (const size_t libraries = contents_.definitions.libraries())
      text += ", " + status::Counted(libraries, "function library", "function libraries");
    if (const size_t indexes = contents_.definitions.indexes())
      text += ", " + status::Counted(indexes, "search index", "search indexes");
    return text;
  }

  const Arguments& arguments_;
  const Connector& connector_;
  const config::Options options_{AllOptionsWithTypes()};
  const int64_t start_ms_ = UnixUs() / 1000;
  Progress progress_;
  RestoreTarget target_;
  std::vector<Source> sources_;
  std::vector<const Source*> with_foreign_keys_;  // keys outside their slots
  Contents contents_{Definitions(options_.config())};
  bool writing_ = false, all_defined_ = true;
  uint64_t sent_ = 0;
};

}  // namespace

Error RunRestore(const Arguments& arguments, const Connector& connector) { return Restore(arguments, connector).Run(); }

}  // namespace tessera::tools
