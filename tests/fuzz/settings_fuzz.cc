// The file and the messages of the shared settings. The input gets a valid checksum, so that the parser sees it.
#include <cstdlib>

#include "cluster/bus/secret.h"
#include "cluster/settings/state.h"
#include "tests/fuzz/fuzz.h"

namespace {

namespace cluster = tessera::cluster;
namespace settings = cluster::settings;

template <typename Value>
void DecodeTwice(const std::string& bytes) {
  Value once, twice;
  if (Decode(bytes, once) && (!Decode(Encode(once), twice) || once != twice)) std::abort();
}

}  // namespace

std::vector<std::string> FuzzCorpus() {
  const cluster::NodeId id(std::string(cluster::NodeId::kLength, 'a'));
  const settings::Change change = {.id = 7, .keepers = {id}, .bodies = {{"ushop", "on"}, {"oport", std::nullopt}}};
  settings::Saved saved = {.vote = {{2, id}, {1, id}, change}, .former_logins = {"x"}, .last_applied = {{"F", "7"}}};
  saved.state.Apply(change);
  std::vector<std::string> corpus = {
      Encode(saved), Encode(settings::Request{.receiver = id, .change = change, .state = saved.state}),
      Encode(settings::Response{.vote = saved.vote, .state = saved.state, .refusal = "ERR no", .lacking = {"a"}})};
  for (std::string& bytes : corpus) bytes.resize(bytes.size() - cluster::kCodeBytes);
  return corpus;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string bytes(reinterpret_cast<const char*>(data), size);
  bytes += cluster::AuthenticationCode(cluster::Secret(), bytes);
  DecodeTwice<settings::Saved>(bytes);
  DecodeTwice<settings::Request>(bytes);
  DecodeTwice<settings::Response>(bytes);
  return 0;
}
