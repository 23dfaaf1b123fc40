// The configuration at run time: CONFIG GET, SET and REWRITE as functions on values, and those who want to know of
// changes.
#pragma once

#include <functional>
#include <initializer_list>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/error.h"
#include "server/config/option.h"

namespace tessera::config {

// Switches of the DEBUG command, which are no options: everything works as usual until one is set.
struct DebugSwitches {
  static constexpr int64_t kReplyBufferIdleMs = 2000;

  bool skip_checksums = false;  // of RDB files and DUMP payloads
  bool pause_cron = false;
  bool cross_slot_locks = true;
  uint64_t cross_slot_small_bytes = 32 << 10;  // copying so much costs about as much as a round trip
  bool resize_reply_buffers = true;
  int64_t reply_buffer_idle_ms = kReplyBufferIdleMs;  // after which a client's spare output buffer is given back
  int64_t aof_flush_sleep_us = 0;                     // before each write to the append-only file
};

// Owns the values. Used on the execution thread only.
class Options {
 public:
  explicit Options(std::span<const Option> definitions = AllOptions());
  std::span<const Option> definitions() const { return definitions_; }
  const Option* Find(std::string_view name) const;

  // The values in effect; the reference stays good as long as the object, also across CONFIG SET.
  const Config& config() const { return config_; }
  // For loading, and for commands that change the configuration themselves, such as REPLICAOF. Nobody is told.
  Config& mutable_config() { return config_; }

  // Makes a change real. Returns the reason to refuse it, or an empty string. `before` holds the old values. When a
  // later subscriber refuses, it is called again with the two exchanged.
  using Apply = std::function<std::string(const Config& now, const Config& before)>;
  // Called once per CONFIG SET that changed any of these options (primary names), in order of subscription.
  void Subscribe(std::initializer_list<std::string_view> names, Apply apply);
  // The same for a subscriber that may refuse, and whose work a second call undoes. A trial calls it too.
  void SubscribeReversible(std::initializer_list<std::string_view> names, Apply apply);
  // Called with the name of each option that has been changed.
  void OnEachChange(std::function<void(std::string_view)> observer) { observer_ = std::move(observer); }

  using Pairs = std::vector<std::pair<std::string, std::string>>;
  // CONFIG GET: name and value of every option that matches any of the globs, each once.
  Pairs Get(std::span<const std::string_view> globs) const;

  struct Caller {
    bool local = false;    // connected by Unix socket or loopback
    bool loading = false;  // the data set is being loaded
    bool trial = false;    // the old values come back in any case
  };
  // CONFIG SET with name, value, name, value ...: all or nothing. Returns the error reply with its code, or an empty
  // string.
  std::string Set(std::span<const std::string_view> pairs, const Caller& caller);
  // Whether CONFIG SET's value for this name must not be shown anywhere.
  static bool IsSensitive(std::string_view name);

  // Absolute path of the file the server was started with, empty if none.
  const std::string& config_file() const { return config_file_; }
  void set_config_file(std::string path) { config_file_ = std::move(path); }
  // What is in effect now need not be written into the file: it comes from the environment.
  void KeepAsDefaults() { defaults_ = config_; }
  // The environment has a new value for this option.
  void SetDefault(std::string_view name, std::string_view text);

  // The values that the start was given, for the options that some line or variable has named.
  using Texts = std::map<std::string, std::string, std::less<>>;
  const Texts& stated() const { return stated_; }
  void NoteStated(const Option& option);
  // What is stated from now on, such as the command line, overrides the configuration file.
  void NoteEndOfFile() { has_read_file_ = true; }
  bool OverridesFile(std::string_view name) const { return overriding_.contains(name); }

  // CONFIG REWRITE. The returned function replaces the file atomically and durably with the values of this moment, on
  // any thread. It calls `progress` between its two syncs, and returns the error reply.
  // Options that are at their default get a line only if they had one, or `with_defaults`.
  using Rewrite = std::function<Error(const std::function<void()>& progress)>;
  Rewrite PrepareRewrite(bool with_defaults = false) const;

  // Names of options that were given another value than their default although they have no effect, for one log line.
  std::vector<std::string> InertInUse() const;
  // Options whose line in a file was skipped for its invalid value, likewise.
  void NoteInvalid(std::string_view name) { invalid_.emplace_back(name); }
  const std::vector<std::string>& invalid() const { return invalid_; }

  // The `loadmodule` lines that were accepted, because the module is built in.
  void NoteBuiltInModule(std::string line) { built_in_modules_.push_back(std::move(line)); }
  const std::vector<std::string>& built_in_modules() const { return built_in_modules_; }

  // The `user` lines from included files and variables.
  void NoteExternalUser(UserLine user) { external_users_.push_back(std::move(user)); }
  const std::vector<UserLine>& external_users() const { return external_users_; }

  DebugSwitches debug;

 private:
  struct Subscription {
    std::vector<std::string> names;
    Apply apply;
    bool reversible = false;
  };

  std::span<const Option> definitions_;
  std::vector<std::vector<const Option*>> by_name_length_;  // of names and aliases
  Config config_;
  Config defaults_;
  std::function<void(std::string_view)> observer_;
  std::string config_file_;
  Texts stated_;
  std::set<std::string_view> overriding_;
  bool has_read_file_ = false;
  std::vector<std::string> invalid_, built_in_modules_;
  std::vector<UserLine> external_users_;
  std::vector<Subscription> subscriptions_;
};

// The new text of a configuration file: comments, order and unknown-to-us directives of `old_text` kept, changed
// options updated in place, others appended below a line "# Generated by CONFIG REWRITE".
std::string RewrittenText(const Config& config, std::string_view old_text, bool with_defaults = false,
                          const Config& defaults = {}, std::span<const Option> definitions = AllOptions());

}  // namespace tessera::config
