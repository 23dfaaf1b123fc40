#include "server/durability/snapshot_encoder.h"

#include <algorithm>
#include <utility>

#include "server/values/module_walk.h"

namespace tessera {
namespace {

size_t PartsPerStep(const store::Object& value) {
  constexpr size_t kPartsMax = 512, kBytesMax = SnapshotBatch::kSmallValueBytesMax;
  const size_t bytes = value.MemoryBytes();
  if (bytes <= kBytesMax) return SIZE_MAX;
  return std::clamp<size_t>(kBytesMax / (bytes / std::max<uint64_t>(value.size(), 1) + 1), 1, kPartsMax);
}

}  // namespace

SnapshotEncoder::SnapshotEncoder(const store::Keyspace& keyspace, const SnapshotOptions& options)
    : is_rdb_(options.format == SnapshotFormat::kRdb),
      has_sum_lines_(!is_rdb_ && options.checksums),
      rdb_(&buffer_, options.rdb),
      commands_(&buffer_),
      writer_(is_rdb_ ? static_cast<persistence::SnapshotVisitor&>(rdb_) : commands_) {
  for (int db = 0; db < keyspace.database_count(); ++db)
    database_sizes_.push_back({keyspace.db(db).size(), keyspace.db(db).volatile_count()});
  if (!is_rdb_) return;
  rdb_.DeferChecksum();
  rdb_.Header(options.info);
  for (const auto& [name, section] : keyspace.sections()) {
    for (const std::string& item : section.items()) {
      if (name != store::kFunctionsSection)
        rdb_.Aux(std::string(kSectionAuxPrefix) + name, item);
      else if (options.functions)
        rdb_.FunctionLibrary(item);
    }
  }
}

void SnapshotEncoder::Encode(std::span<const SnapshotBatch* const> batches, size_t bytes_max, const Pause& pause) {
  if (buffer_.capacity() > 8 * bytes_max) buffer_.shrink_to_fit();  // it has held a huge element
  for (finished_batches_ = 0; finished_batches_ < batches.size();) {
    if (!is_in_item_ && !batches[finished_batches_]->Read(position_, item_)) {
      ++finished_batches_;
      position_ = {};
      // A migration can send its heartbeat only between two commands, which large values may make rare otherwise.
      if (!is_rdb_ && buffer_.size() >= bytes_max / 2) break;
      continue;
    }
    is_in_item_ = StepItem();
    if (buffer_.size() >= bytes_max || (is_in_item_ && pause())) break;
  }
  UpdateChecksum();
}

void SnapshotEncoder::TakeOutput(Output& output) {
  output.bytes.swap(buffer_);
  buffer_.clear();
  output.finished_batches = finished_batches_;
  output.is_last = has_ended_;
  output.ends_between_commands = commands_.at_boundary();
  output.has_failed = rdb_.failed();
  output.memory_bytes = output.bytes.capacity() + buffer_.capacity() + piece_.capacity();
  for (const auto& [original, own] : dictionaries_) output.memory_bytes += own.MemoryBytes();
}

void SnapshotEncoder::SelectDatabase(int db) {
  if (std::exchange(database_, db) == db) return;
  // The counts only help the reader to size its tables, once.
  const DatabaseSize size = std::exchange(database_sizes_[static_cast<size_t>(db)], {});
  writer_.Database(static_cast<uint32_t>(db), size.keys, size.volatile_keys);
}

void SnapshotEncoder::Expand() {
  const store::CompressedCopy& copy = *item_.compressed;
  item_.kind = SnapshotBatch::Kind::kText;
  item_.text = copy.frame();
  if (const std::shared_ptr<const store::Dictionary> original = copy.dictionary()) {
    expanded_text_ = dictionaries_.try_emplace(original, original->content()).first->second.Expand(copy.frame());
    item_.text = expanded_text_;
  }
  if (copy.is_string()) return;
  expanded_object_ = copy.form()->restore(item_.text);
  item_.kind = SnapshotBatch::Kind::kObject;
  item_.object = expanded_object_.get();
}

bool SnapshotEncoder::StepItem() {
  using Kind = SnapshotBatch::Kind;
  if (item_.kind == Kind::kEnd) {
    has_ended_ = true;
    return false;
  }
  if (item_.kind == Kind::kDerivedData) {
    rdb_.Aux(kDerivedDataAux, item_.text);
    return false;
  }
  SelectDatabase(item_.db);
  if (item_.kind == Kind::kCompressed) Expand();
  if (item_.kind == Kind::kObject) return StepObject();
  if (item_.kind == Kind::kFrozenString) return StepFrozenString();
  if (item_.text.size() > SnapshotBatch::kSmallValueBytesMax) return writer_.StringStep(item_.header, item_.text);
  writer_.String(item_.header, item_.text);
  return false;
}

bool SnapshotEncoder::StepFrozenString() {
  return writer_.PiecewiseStringStep(item_.header, item_.frozen->size(), [this](size_t offset, size_t length) {
    piece_.resize(length);
    item_.frozen->Read(offset, piece_);
    return std::string_view(piece_);
  });
}

bool SnapshotEncoder::StepObject() {
  const store::Object& value = *item_.object;
  if (walk_ == nullptr)
    walk_ = is_rdb_ || value.type() != store::Type::kModule
                ? WalkValue(value, item_.header)
                : WalkModuleValueAsCommands(static_cast<const ModuleValue&>(value), item_.header, commands_);
  if (walk_->Step(writer_, PartsPerStep(value))) return true;
  walk_.reset();
  expanded_object_.reset();
  return false;
}

// An RDB ends with its checksum. Commands have theirs in lines between them.
void SnapshotEncoder::UpdateChecksum() {
  if (is_rdb_) return has_ended_ ? rdb_.End() : rdb_.SumOutput();
  if (!has_sum_lines_) return;
  sum_.Add(buffer_);
  if (!commands_.at_boundary() || sum_.length() == 0) return;
  const std::string line = sum_.Line();
  buffer_ += line;
  sum_ = persistence::AofSum(sum_.begin() + sum_.length() + line.size());
}

}  // namespace tessera
