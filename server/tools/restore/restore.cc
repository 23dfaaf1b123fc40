#include "server/tools/restore/restore.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <deque>

#include "persistence/rdb/rdb_writer.h"
#include "server/all_types.h"
#include "server/base/clock.h"
#include "server/config/options.h"
#include "server/status/units.h"
#include "server/tools/backup/backup_directory.h"
#include "server/tools/backup/rdb_file.h"
#include "server/tools/backup/shared_settings.h"
#include "server/tools/deployment/inventory.h"
#include "server/tools/deployment/prefix_advice.h"
#include "server/tools/deployment/shared_functions.h"
#include "server/tools/restore/key_writer.h"
#include "server/tools/restore/overlaps.h"
#include "server/tools/restore/rehearsal.h"
#include "server/tools/restore/split_rules.h"
#include "server/tools/restore/target_checks.h"
#include "server/values/value_builder.h"

namespace tessera::tools {
namespace {

class Restore {
 public:
  Restore(const Arguments& arguments, const Connector& connector, Report& report)
      : arguments_(arguments),
        connector_(connector),
        report_(report),
        target_(connector, arguments.node.location, progress_) {}

  Error Run() {
    if (Error error = FindSources(arguments_.operands, sources_, findings_)) return error;
    for (const Source& source : sources_)
      if (const persistence::Status status = files_.emplace_back(source.path).Open(); !status.ok())
        return status.text();
    if (const std::string& backup = sources_.front().backup; !backup.empty())
      if (const Origin origin = OriginOfBackup(backup); !origin.description.empty())
        progress_.Note("The backup is from " + origin.description);
    if (!arguments_.without_settings && !is_filtered() && !sources_.front().is_named)
      if (Error error = settings_.Read(sources_.front().backup)) return error;
    // Report a wrong address or password before the long check of the files.
    if (!arguments_.only_check)
      if (Error error = Connect()) return error;
    if (Error error = VerifyFiles()) return error;
    if (const cluster::HashPrefixes& prefixes = sources_.front().prefixes; !prefixes.empty())
      progress_.Note("The backup's cluster had the cluster-hash-prefixes " + prefixes.Description());
    report_.Set("keys", contents_.keys);
    report_.Set("expired_keys", contents_.expired_keys);
    report_.Set("function_libraries", definitions_.libraries());
    report_.Set("search_indexes", definitions_.indexes());
    if (arguments_.only_check) return ConcludeCheck();

    if (const Error error = CheckTarget()) return error.text() + "\nThe target is unchanged.";
    if (arguments_.dry_run) return DescribeSteps();
    SharedFunctions shared(connector_, progress_);
    if (!is_filtered())
      if (Error error = shared.Unshare(target_.primaries())) return error;
    if (const Error error = Write())
      return error.text() + "\nThe restore is incomplete. Remove the cause, then repeat it with --overwrite.";
    shared.ShareAgain(target_.primaries());
    // They come last, because they may take permissions away from this tool's user.
    if (!settings_.empty())
      if (Error error = settings_.Restore(target_, progress_, report_)) return error;
    const bool is_whole = target_.has_right_definitions() && definitions_.unreadable().empty();
    return is_whole ? "" : "the keys are restored, but not the functions or indexes named above";
  }

 private:
  // The object is null for a string, and for a record that is not a key.
  using OnRecord = std::function<Error(const RdbRecord& record, store::Object* object)>;

  // A filter restores only keys, and leaves the rest of the target as it is.
  bool is_filtered() const { return !arguments_.filter.empty(); }

  Error CheckMatchingKeys() {
    if (Error error = FindAnyKey(connector_, target_.primaries(), arguments_.filter, deletes_data_)) return error;
    if (!deletes_data_ || arguments_.overwrite) return {};
    return target_.primaries().Description() + " has matching keys. To delete them first, add --overwrite";
  }

  Error Connect() {
    if (Error error = target_.Connect()) return error;
    prefixes_ = target_.primaries().hash_prefixes();
    if (is_filtered()) return CheckMatchingKeys();
    const std::string data = target_.DescribeData();
    deletes_data_ = !data.empty();
    if (data.empty() || arguments_.overwrite) return {};
    return fmt::format("{} is not empty: it has {}. To delete its data first, add --overwrite",
                       target_.primaries().Description(), data);
  }

  // Builds each value as a server would, which also converts the formats of other servers and versions.
  Error Read(size_t file, const OnRecord& on_record, Sha256* sha256 = nullptr) {
    ValueBuilder values(options_.config(), AllTypes(), 0);
    const auto if_wanted = [&](const RdbRecord& record, store::Object* object) {
      const bool is_wanted =
          !IsKey(record) || arguments_.filter.Has(static_cast<int>(record.database), record.entry.key);
      return is_wanted ? on_record(record, object) : Error();
    };
    const auto pass_on = [&](const persistence::RdbReader& reader) -> Error {
      const RdbRecord& record = reader.record();
      if (!values.error().empty())
        return fmt::format("{}: {}", sources_[file].path, persistence::RefusalOf(record, values.error()).ToText());
      return if_wanted(record, record.kind == RdbRecord::Kind::kValue ? values.Take().object.get() : nullptr);
    };
    const auto on_bytes = [&](std::string_view bytes) {
      if (sha256 != nullptr) sha256->Add(bytes);
      ShowProgress();
    };
    return ScanRdb(files_[file], {.values = values, .on_record = pass_on, .on_bytes = on_bytes});
  }

  // Passes on only the keys that have not expired.
  Error ReadKeys(size_t file, const OnRecord& on_key) {
    return Read(file, [&](const RdbRecord& record, store::Object* object) {
      return IsKey(record) && !HasExpired(record) ? on_key(record, object) : Error();
    });
  }

  void ShowProgress() {
    const std::string keys = status::Counted(contents_.keys, "key");
    if (writing_)
      return progress_.Update(fmt::format("Sent {} of {}", status::CountText(sent_), keys),
                              {Progress::Unit::kKeys, sent_, contents_.keys});
    Progress::Work work = {Progress::Unit::kBytes, 0, 0};
    for (const FileReader& file : files_) {
      work.done += file.Position();
      work.total += file.size();
    }
    progress_.Update("Verified " + keys, work);
  }

  bool HasExpired(const RdbRecord& record) const {
    return record.entry.expiry_ms != persistence::kNoExpiry && record.entry.expiry_ms <= start_ms_;
  }

  Error VerifyFiles() {
    if (std::ranges::any_of(target_.primaries().reached, &Primary::compresses)) contents_.compression.emplace();
    Overlaps overlaps;
    for (size_t file = 0; file < sources_.size(); ++file)
      if (Error error = Verify(file, overlaps)) return error;
    overlaps.Report(sources_, findings_);
    for (const std::string& subject : definitions_.differing())
      findings_.warnings.push_back(subject + " differs between the files, and comes from the first that has it");
    risks_.assign(definitions_.unreadable().begin(), definitions_.unreadable().end());
    if (definitions_.libraries() + definitions_.indexes() == 0) return {};
    const std::vector<std::string>& refusals = rehearsal_.emplace(definitions_).refusals();
    risks_.insert(risks_.end(), refusals.begin(), refusals.end());
    return {};
  }

  Error Verify(size_t file, Overlaps& overlaps) {
    Source& source = sources_[file];
    progress_.Note("Verifying " + source.path);
    KeyEncoder encoder(target_.encoding());
    bool has_foreign_keys = false;
    const auto examine = [&](const RdbRecord& record, const store::Object* object) -> Error {
      if (sources_.size() > 1) overlaps.Add(file, record);
      if (!IsKey(record)) {
        if (record.kind == RdbRecord::Kind::kAux && record.name == persistence::kHashPrefixesAux)
          source.prefixes = cluster::HashPrefixes::Parse(record.value).value_or(cluster::HashPrefixes());
        const Error error = is_filtered() ? Error() : definitions_.Add(record);
        return error ? fmt::format("{}: {}", source.path, error.text()) : "";
      }
      if (HasExpired(record)) {
        ++contents_.expired_keys;
        return {};
      }
      has_foreign_keys |= !source.slots[source.prefixes.SlotOf(record.entry.key)];
      contents_.Add(prefixes_.SlotOf(record.entry.key), record, object, encoder);
      split_rules_.Add(prefixes_, record, object);
      return {};
    };
    Sha256 sha256;
    if (Error error = Read(file, examine, &sha256)) return error;
    if (!source.sha256.empty() && sha256.Finish() != source.sha256)
      return fmt::format("{} does not have the checksum that the MANIFEST lists", source.path);
    if (has_foreign_keys) with_foreign_keys_.push_back(file);
    return {};
  }

  // Reports all findings together, so that the user knows everything that --accept-risks accepts.
  Error ReportFindings() {
    // A risk is worth taking if there is nothing to lose.
    for (const std::string& risk : risks_)
      deletes_data_ || is_filtered()
          ? findings_.objections.push_back(risk + ". With --accept-risks, the restore is tried anyway")
          : findings_.warnings.push_back(risk);
    for (const std::string& warning : findings_.warnings) progress_.Note("Warning: " + warning);
    if (!arguments_.accept_risks) return fmt::format("{}", fmt::join(findings_.objections, "\n"));
    for (const std::string& objection : findings_.objections) progress_.Note("Warning: " + objection);
    return {};
  }

  Error ConcludeCheck() {
    if (Error error = ReportFindings()) return error;
    report_.Line("The files are valid: " + Summary(contents_.keys));
    return {};
  }

  // The target may change while the files are read, so each long step is followed by a new connection.
  Error CheckTarget() {
    if (Error error = Connect()) return error;
    if (!settings_.empty())
      if (Error error = BackedUpSettings::CheckTarget(target_)) return error;
    TargetChecks checks(target_, contents_, definitions_);
    const bool probes_keys = !checks.MayRestoreAnyKey();
    const bool measures_indexes = deletes_data_ && definitions_.indexes() > 0 && HasMemoryLimit(target_.primaries());
    if (probes_keys)
      if (Error error = ProbeEachKey()) return error;
    if (measures_indexes)
      if (Error error = IndexSomeDocuments()) return error;
    if (probes_keys || measures_indexes)
      if (Error error = Connect()) return error;

    if (Error error = checks.CheckFits(arguments_.overwrite && !is_filtered())) return error;
    if (is_filtered() && deletes_data_)
      if (Error error = checks.CheckMayDelete(arguments_.filter)) return error;
    for (std::string& risk : checks.FindRisks(rehearsal_ ? rehearsal_->IndexBytesPerDocumentByte() : 0, is_filtered()))
      risks_.push_back(std::move(risk));
    rehearsal_.reset();
    for (const Primary& node : target_.primaries().reached)
      if (!node.info.Has("maxmemory"))
        findings_.warnings.push_back(node.connection->address().Text() +
                                     " does not report its maxmemory, so the data may not fit");
    if (deletes_data_ && contents_.keys == 0 && definitions_.size() == 0)
      findings_.objections.emplace_back(
          is_filtered() ? "the backup has no matching keys. With --accept-risks, those of the target are deleted"
                        : "the backup has no keys to restore. With --accept-risks, the target is only emptied");
    into_cluster_ = target_.primaries().reached.front().in_cluster();
    if (std::string warning = WarningOfOtherPrefixes(sources_.front().prefixes, target_.primaries()); !warning.empty())
      findings_.warnings.push_back(std::move(warning));
    if (const std::string rules = split_rules_.Objection(); into_cluster_ && !rules.empty())
      findings_.objections.push_back(rules);
    if (Error error = ReportFindings()) return error;
    return deletes_data_ && !arguments_.dry_run ? checks.CheckCommits() : Error();
  }

  Error ProbeEachKey() {
    const auto router = std::make_unique<Router>(
        connector_, target_.primaries().reached,
        [](const Router::Request& /*request*/, const Reply& reply) { return TargetChecks::IsAllowed(reply); });
    const auto probe = [&](const RdbRecord& record, const store::Object* /*object*/) {
      return router->Add(TargetChecks::ProbeFor(record));
    };
    for (size_t file = 0; file < sources_.size(); ++file)
      if (Error error = ReadKeys(file, probe)) return error;
    return router->Finish();
  }

  Error IndexSomeDocuments() {
    KeyEncoder encoder({});
    const auto add = [&](const RdbRecord& record, const store::Object* object) {
      const uint64_t bytes = Contents::DocumentBytes(record, object);
      if (bytes > 0 && rehearsal_->WantsDocuments() && encoder.Dump(record, object))
        rehearsal_->AddDocument(record.entry.key, encoder.payload(), bytes);
      return Error();
    };
    for (size_t file = 0; file < sources_.size() && rehearsal_->WantsDocuments(); ++file)
      if (Error error = ReadKeys(file, add)) return error;
    return {};
  }

  Error DescribeSteps() {
    const std::string target = target_.primaries().Description();
    if (deletes_data_ && is_filtered())
      report_.Would("delete the matching keys of " + target);
    else if (deletes_data_)
      report_.Would(fmt::format("delete the data of {}, which has {}", target, target_.DescribeData()));
    report_.Would(fmt::format("restore {} into {}", Summary(contents_.keys), target));
    if (!settings_.empty()) report_.Would("restore the shared users and options");
    return {};
  }

  Error Write() {
    const std::string target = target_.primaries().Description();
    if (arguments_.overwrite && is_filtered()) {
      progress_.Note("Deleting the matching keys of " + target);
      if (Error error = target_.DeleteKeys(arguments_.filter)) return error;
    } else if (arguments_.overwrite) {
      progress_.Note("Deleting the data of " + target);
      if (Error error = target_.DeleteEverything()) return error;
    }
    progress_.Note(fmt::format("Restoring {} into {}", status::Counted(contents_.keys, "key"), target));
    writing_ = true;
    // Indexes come first, because some do not scan the keys that exist already.
    target_.Define(definitions_);
    const auto writer = std::make_unique<KeyWriter>(connector_, target_.primaries().reached, target_.encoding());
    for (size_t file = 0; file < sources_.size(); ++file)
      if (Error error = WriteKeys(file, sources_[file].slots, *writer)) return error;
    // A node's copy of another's key may be old or partial. It counts only if the owner's file lacks the key.
    for (const size_t file : with_foreign_keys_)
      if (Error error = WriteKeys(file, ~sources_[file].slots, *writer)) return error;
    if (sent_ != contents_.keys) return "a file has changed since it was verified";
    if (Error error = target_.Confirm(writer->connections())) return error;

    report_.Line(fmt::format("Restored {} into {}", Summary(sent_ - writer->skipped()), target));
    report_.Set("skipped_keys", writer->skipped());
    if (writer->skipped() > 0)
      report_.Line(fmt::format("Skipped {} that an earlier file or a client had written first",
                               status::Counted(writer->skipped(), "key")));
    return {};
  }

  Error WriteKeys(size_t file, const SlotSet& slots, KeyWriter& writer) {
    const auto write = [&](const RdbRecord& record, store::Object* object) -> Error {
      if (!slots[sources_[file].prefixes.SlotOf(record.entry.key)]) return {};
      ++sent_;
      if (into_cluster_) SplitRules::RemoveFrom(prefixes_, record, object);
      return writer.Write(record, object);
    };
    if (Error error = ReadKeys(file, write)) return error;
    return writer.Finish();
  }

  std::string Summary(uint64_t keys) const {
    std::string text = status::Counted(keys, "key");
    if (contents_.expired_keys > 0)
      text += fmt::format(" (without {} expired)", status::CountText(contents_.expired_keys));
    if (!target_.has_right_definitions()) return text;
    if (const size_t libraries = definitions_.libraries())
      text += ", " + status::Counted(libraries, "function library", "function libraries");
    if (const size_t indexes = definitions_.indexes())
      text += ", " + status::Counted(indexes, "search index", "search indexes");
    return text;
  }

  const Arguments& arguments_;
  const Connector& connector_;
  Report& report_;
  const config::Options options_{AllOptionsWithTypes()};
  const int64_t start_ms_ = UnixUs() / 1000;
  Progress progress_;
  RestoreTarget target_;

  std::vector<Source> sources_;
  // They stay open, because a file may be replaced meanwhile. FLUSHALL does that to the target's own dump.rdb.
  std::deque<FileReader> files_;
  std::vector<size_t> with_foreign_keys_;  // the files with keys outside their slots
  cluster::HashPrefixes prefixes_;         // of the target
  Contents contents_;
  Definitions definitions_{options_.config()};
  SplitRules split_rules_;
  BackedUpSettings settings_;
  std::optional<Rehearsal> rehearsal_;
  Findings findings_;
  std::vector<std::string> risks_;  // why the restore is likely to fail after it has begun

  bool deletes_data_ = false, into_cluster_ = false, writing_ = false;
  uint64_t sent_ = 0;
};

}  // namespace

Error RunRestore(const Arguments& arguments, const Connector& connector, Report& report) {
  return Restore(arguments, connector, report).Run();
}

}  // namespace tessera::tools
