// The commands and payload readers of every type in server/types/. The corpus comes from types/*.txt: scripts of one
// command per line on the key k, with an empty line between scripts.
//
//   input = 'c' script | 'p' script-number:u8 the-body-of-a-DUMP-payload
//
// Each command gives exactly one reply. A replica that applies the propagated commands ends with the same data, and the
// key survives DUMP and RESTORE.
#include <fmt/format.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <limits>
#include <set>
#include <sstream>

#include "persistence/crc64.h"
#include "server/values/digest.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/command_fixture.h"

using namespace tessera;

namespace {

constexpr size_t kFooterBytes = 10;

void Require(bool holds, std::string_view what, std::string_view command = {}) {
  if (holds) return;
  fmt::print(stderr, "violated: {} after '{}'\n", what, command);
  std::abort();
}

std::vector<std::string> ReadScripts() {
  const std::filesystem::path folder = std::filesystem::path(__FILE__).replace_filename("types");
  const std::set<std::filesystem::path> files(std::filesystem::directory_iterator{folder}, {});
  std::vector<std::string> scripts;
  for (const auto& path : files) {
    std::ifstream file(path);
    scripts.emplace_back();
    for (std::string line; std::getline(file, line);) {
      if (line.empty())
        scripts.emplace_back();
      else
        scripts.back() += line + "\n";
    }
  }
  return scripts;
}

std::string WithFooter(std::string_view body) {
  std::string payload = std::string(body) + std::string("\x0a\0", 2);
  const uint64_t crc = persistence::Crc64(0, payload);
  return payload.append(reinterpret_cast<const char*>(&crc), sizeof crc);
}

class Pair final : private StreamSink {
 public:
  Pair() {
    // Keeps the sizes that a mutation asks for small.
    primary_.options.mutable_config().memory_limit = 1;
    primary_.stream.AddSink(*this);
  }
  ~Pair() override { primary_.stream.RemoveSink(*this); }

  protocol::Reply Run(const std::vector<std::string>& command) {
    protocol::Reply reply = primary_.Execute(primary_.session, command);
    if (primary_.session.is_blocked()) {
      primary_.blocking.WakeExpired(std::numeric_limits<int64_t>::max());
      // A long read continues in slices or on a worker.
      if (primary_.session.is_blocked()) primary_.loop.RunUntil([this] { return !primary_.session.is_blocked(); });
      reply = primary_.TakeReply(primary_.session);
    }
    Require(!(reply.IsError() && reply.text.starts_with("not exactly one reply")), reply.text, command[0]);
    (void)primary_.TakePropagated();
    return reply;
  }

  void RunScript(const std::string& script) {
    std::istringstream lines(script);
    for (std::string line; std::getline(lines, line);) {
      const auto command = protocol::SplitArgs(line);
      const CommandRow* row = command && !command->empty() ? primary_.commands.FindTop(command->front()) : nullptr;
      if (row != nullptr && row->group == Group::kModule) Run(*command);
    }
  }

  void Check() {
    const std::string digest = DigestOfDataset(primary_.keyspace);
    Require(DigestOfDataset(replica_.keyspace) == digest, "the replica has the same data");
    if (const protocol::Reply dump = Run({"DUMP", "k"}); !dump.text.empty()) {
      Require(!Run({"RESTORE", "k", "0", dump.text, "REPLACE"}).IsError(), "a dumped value can be restored");
      Require(Run({"DUMP", "k"}).text == dump.text, "a restored value is the same");
    }
  }

  void Clear() {
    Run({"FLUSHALL", "SYNC"});
    for (CommandFixture* server : {&primary_, &replica_})
      while (server->keyspace.FreeStep()) continue;
  }

 private:
  void OnStream(std::string_view bytes, int64_t /*offset*/) override {
    protocol::RequestParser parser;
    std::vector<std::string_view> argv;
    while (!bytes.empty()) {
      const size_t consumed = parser.Parse(bytes, argv).consumed;
      Require(!replica_.dispatcher.Replay(link_, argv, replica_.now_ms), "a propagated command succeeds", argv[0]);
      bytes.remove_prefix(consumed);
    }
    (void)replica_.TakePropagated();
  }

  CommandFixture primary_, replica_;
  Session link_{0, SessionKind::kLoader};
};

}  // namespace

std::vector<std::string> FuzzCorpus() {
  Pair servers;
  std::vector<std::string> corpus;
  char number = 0;
  for (const std::string& script : ReadScripts()) {
    corpus.push_back("c" + script);
    servers.RunScript(script);
    if (const std::string payload = servers.Run({"DUMP", "k"}).text; !payload.empty())
      corpus.push_back(std::string{'p', number} + payload.substr(0, payload.size() - kFooterBytes));
    servers.Clear();
    ++number;
  }
  return corpus;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const std::vector<std::string> kScripts = ReadScripts();
  static Pair servers;
  const std::string input(reinterpret_cast<const char*>(data), size);
  if (size < 2) return 0;
  if (input[0] != 'p')
    servers.RunScript(input.substr(1));
  else if (!servers.Run({"RESTORE", "k", "0", WithFooter(input.substr(2))}).IsError())
    servers.RunScript(kScripts[data[1] % kScripts.size()]);
  servers.Check();
  servers.Clear();
  return 0;
}
