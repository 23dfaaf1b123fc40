// The values of one keyspace that are compressed, on disk, or both. memory/compression.h and memory/tiering/ choose
// them.
//
// The entry of such a value has the compressed bit, and holds this payload as it would hold a string:
//   pointer  to its Codec
//   varint   the memory of the value before it was compressed
//   varint   only for a hash or a set: the first expiry of an element, plus 1
//   bytes    a Zstandard frame of the string, or of the object's FlatForm
// For a value on disk, the IDs of its records take the place of the frame (disk_value.h).
//
// Readers need not know: EntryRef gives them an expansion, which lasts until the end of the command or of an
// ExpansionScope. Only a write puts the expanded value back into the entry. Loop thread.
#pragma once

#include <deque>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/store/dictionary.h"
#include "server/store/disk_value.h"
#include "server/store/keyspace.h"

namespace tessera::store {

// Every read expands the whole value, so it must take well under a millisecond.
inline constexpr size_t kCompressedValueBytesMax = 256 << 10;
inline bool IsWorthCompressing(size_t compressed_bytes, size_t bytes) { return compressed_bytes <= bytes / 8 * 7; }

class CompressedValues {
 public:
  struct Generation;
  struct Codec {
    CompressedValues* owner;
    Generation* generation;  // null for a value on disk that is not compressed
    const FlatForm* form;    // null for strings
    bool is_on_disk;
  };
  using Codecs = std::map<std::pair<const FlatForm*, bool>, Codec>;
  // The values of one dictionary.
  struct Generation {
    uint64_t number;  // counts up from 1
    std::shared_ptr<Dictionary> dictionary;
    Codecs codecs = {};
    uint64_t values = 0;
  };
  struct Payload {
    explicit Payload(EntryRef entry);
    std::string_view bytes, frame;
    const Codec* codec = nullptr;
    size_t original_bytes = 0;
    int64_t element_expiry_ms = kNoExpiry;
  };
  struct Expansion {
    const uint8_t* block;
    std::string payload, text = {};
    Object* object = nullptr;
    std::unique_ptr<Object> owned = {};  // unless a write has taken it
  };

  explicit CompressedValues(StoreContext& context) : context_(context) { SetDictionary({}); }
  CompressedValues(const CompressedValues&) = delete;
  ~CompressedValues() { DropExpansions(); }

  // ---- dictionaries: the last one is for new values
  const std::list<Generation>& generations() const { return generations_; }
  void SetDictionary(std::string content);
  // Encode may still need the generations after `tried`.
  void DropUnusedDictionaries(uint64_t tried);

  // ---- figures, which include flushed keys until they are freed
  uint64_t values() const { return values_; }
  uint64_t original_bytes() const { return original_bytes_; }
  uint64_t stored_bytes() const { return stored_bytes_; }
  uint64_t expansions() const { return expansion_count_; }
  // The statistics above leave these values out.
  struct OnDisk {
    uint64_t values = 0, original_bytes = 0, expansions = 0;
  };
  const OnDisk& on_disk() const { return on_disk_; }

  // A value as one string, compressed or not.
  struct Flat {
    std::string text;
    const FlatForm* form = nullptr;
    size_t original_bytes = 0;
    int64_t element_expiry_ms = kNoExpiry;
  };
  static bool HasFlatForm(EntryRef entry);
  // Returns false for a value without that form. It must not be on disk.
  static bool Flatten(EntryRef entry, Flat& flat);
  // The memory of a string or an object without its key, as if it were not compressed.
  static size_t OriginalBytesOf(EntryRef entry);
  // Object::FirstElementExpiryMs for any entry, without an expansion.
  static int64_t FirstElementExpiryMs(EntryRef entry);
  // Writes the payload for Database::Compress, and returns the size of its frame. It takes the best of the last
  // generation and those after `tried`.
  size_t Encode(const Flat& flat, std::string& payload, uint64_t tried = UINT64_MAX);

  // ---- the disk
  ValueDisk* disk() const { return disk_; }
  void set_disk(ValueDisk* disk) { disk_ = disk; }
  struct DiskForm {
    std::string_view bytes;  // for the records; it refers to the entry, to `flat` or to `frame`
    std::string payload;     // for Database::Compress, after the caller has appended the IDs
    Flat flat;
    std::string frame;
  };
  void EncodeForDisk(EntryRef entry, bool compresses, DiskForm& form);

  // Nobody may refer to one any more.
  void DropExpansions();

  // ---- for the store
  static Expansion& ExpansionOf(EntryRef entry);
  // Null with an `error` if the value is on disk and cannot be read.
  static Expansion* TryExpansionOf(EntryRef entry, std::string_view& error);
  // An entry with the compressed bit has come (1) or is about to go (-1).
  static void Count(EntryRef entry, int change);
  // The running command may still read this former entry of an expanded value.
  void Retire(EntryRef entry) { retired_.push_back(entry); }

 private:
  friend class ExpansionScope;
  void BeginPayload(Generation* generation, bool is_on_disk, const Flat& flat, std::string& payload);
  size_t EncodeWith(Generation& generation, const Flat& flat, std::string& payload);
  void KeepExpansions(size_t count);

  StoreContext& context_;
  std::list<Generation> generations_;
  Codecs uncompressed_codecs_;
  ValueDisk* disk_ = nullptr;
  OnDisk on_disk_;
  uint64_t values_ = 0, original_bytes_ = 0, stored_bytes_ = 0, expansion_count_ = 0;
  std::deque<Expansion> expansions_;
  std::map<const uint8_t*, Expansion*> by_block_;
  std::vector<EntryRef> retired_;
};

// The dispatcher reads the values that a command names. All other code must call this before it uses a value, because
// EntryRef cannot report a failure, and ends the process instead. If the value is on disk, this blocks the loop and
// makes its expansion. Returns the error reply, or nothing. `entry` may be null.
std::string_view ReadFromDisk(EntryRef entry);

// A compressed value that can outlive its entry. It shares the dictionary, so another thread may use it only while the
// loop waits.
class CompressedCopy {
 public:
  explicit CompressedCopy(EntryRef entry);
  // For a value on disk that the caller reads.
  CompressedCopy(EntryRef entry, std::string frame);
  void set_frame(std::string frame) { frame_ = std::move(frame); }

  size_t bytes() const { return frame_.size(); }
  bool is_string() const { return form_ == nullptr; }
  std::string ExpandString() const { return dictionary_ != nullptr ? dictionary_->Expand(frame_) : frame_; }
  std::unique_ptr<Object> ExpandObject() const { return form_->restore(ExpandString()); }
  // The object must have a FlatForm.
  void Assign(const Object& object);

  // For a thread that expands it with its own copy of the dictionary. Without a dictionary, the frame is plain.
  std::shared_ptr<const Dictionary> dictionary() const { return dictionary_; }
  std::string_view frame() const { return frame_; }
  const FlatForm* form() const { return form_; }

 private:
  std::shared_ptr<Dictionary> dictionary_;
  const FlatForm* form_;
  std::string frame_;
};

// A command with many keys may hold this much of expansions. It expands further values one at a time.
inline constexpr size_t kHeldExpansionBytesMax = 1 << 20;

// Frees the expansions that are made during its life. For work that reads many keys in one command.
class ExpansionScope {
 public:
  explicit ExpansionScope(const Keyspace& keyspace)
      : values_(keyspace.compressed_values()), count_(values_ != nullptr ? values_->expansions_.size() : 0) {}
  ExpansionScope(const ExpansionScope&) = delete;
  ~ExpansionScope() {
    if (values_ != nullptr) values_->KeepExpansions(count_);
  }

 private:
  CompressedValues* const values_;
  const size_t count_;
};

}  // namespace tessera::store
