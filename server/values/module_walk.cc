#include "server/values/module_walk.h"

#include <limits>
#include <string>
#include <utility>

#include "persistence/rdb/dump.h"
#include "persistence/rdb/module_io.h"

namespace tessera {
namespace {

// A walk whose steps have a size of their own, because a type's items may be of any length.
class SteppedWalk : public ValueWalk {
 public:
  bool Step(persistence::SnapshotVisitor& visitor, size_t parts) final {
    while (StepOnce(visitor))
      if (parts != std::numeric_limits<size_t>::max()) return true;
    return false;
  }
  virtual bool StepOnce(persistence::SnapshotVisitor& visitor) = 0;
};

class ItemWalk final : public SteppedWalk {
 public:
  ItemWalk(const ModuleValue& value, const persistence::EntryHeader& header)
      : id_(persistence::ModuleId(value.descriptor().name, value.encoding_version())),
        header_(header),
        save_(value.SaveWithKey(header.key)) {}

  bool StepOnce(persistence::SnapshotVisitor& visitor) override {
    if (!std::exchange(begun_, true)) visitor.BeginModuleValue(header_, id_);
    if (payload_.empty()) more_ = save_(payload_);
    for (size_t bytes = 0; !payload_.empty() && bytes < persistence::kModulePieceBytes;)
      bytes += payload_.WriteNext(visitor);
    if (more_ || !payload_.empty()) return true;
    visitor.EndValue();
    return false;
  }

 private:
  const uint64_t id_;
  const persistence::EntryHeader header_;
  const ModuleValue::SaveSteps save_;
  ModulePayload payload_;
  bool begun_ = false, more_ = true;
};

class RestoreCommands {
 public:
  RestoreCommands(const ModuleValue& value, std::string_view key) : key_(key), items_(value, {}) {}

  bool Step(const ModuleValue::Emit& emit) {
    // Redis reads a plain RESTORE, so it is used for as long as one command does not stall the server.
    constexpr size_t kRestoreBytesMax = 8 << 20, kAppendBytes = 256 << 10;
    const auto send = [&](std::initializer_list<std::string_view> command) { emit({command.begin(), command.size()}); };
    const bool more = items_.StepOnce(dump_);
    if (!more) dump_.Finish();
    if (more && payload_.size() < (appending_ ? kAppendBytes : kRestoreBytesMax)) return true;
    if (!more && !appending_) {
      send({"RESTORE", key_, "0", payload_, "REPLACE"});
      return false;
    }
    send({std::exchange(appending_, true) ? "APPEND" : "SET", key_, payload_});
    dump_.Drain();
    if (!more) send({"RESTORE-APPENDED", key_});
    return more;
  }

 private:
  std::string_view key_;
  ItemWalk items_;
  std::string payload_;
  persistence::DumpWriter dump_{&payload_, false};
  bool appending_ = false;
};

class CommandWalk final : public SteppedWalk {
 public:
  CommandWalk(const ModuleValue& value, const persistence::EntryHeader& header, persistence::AofCommandWriter& writer)
      : header_(header), writer_(writer), steps_(value.SaveAsCommands(header.key)) {
    if (steps_ == nullptr)
      steps_ = [restore = std::make_shared<RestoreCommands>(value, header.key)](const ModuleValue::Emit& emit) {
        return restore->Step(emit);
      };
  }

  bool StepOnce(persistence::SnapshotVisitor& /*visitor*/) override {
    if (steps_([this](std::span<const std::string_view> command) { writer_.Command(command); })) return true;
    writer_.Expiry(header_);
    return false;
  }

 private:
  const persistence::EntryHeader header_;
  persistence::AofCommandWriter& writer_;
  ModuleValue::CommandSteps steps_;
};

}  // namespace

std::unique_ptr<ValueWalk> WalkModuleValue(const ModuleValue& value, const persistence::EntryHeader& header) {
  return std::make_unique<ItemWalk>(value, header);
}

std::unique_ptr<ValueWalk> WalkModuleValueAsCommands(const ModuleValue& value, const persistence::EntryHeader& header,
                                                     persistence::AofCommandWriter& writer) {
  return std::make_unique<CommandWalk>(value, header, writer);
}

}  // namespace tessera
