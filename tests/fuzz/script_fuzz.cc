// What scripts can reach, with values nobody expects: each program gets exactly one reply, and the interpreter works
// after it.
//
//   input = kind u8, rest
// Mostly the rest are calls, four bytes each: a function of the sandbox and three values, which may be results of
// earlier calls. Every fourth kind takes it as the text of a program.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <random>
#include <span>

#include <fmt/format.h>

#include "server/records/log.h"
#include "server/scripting/memory_budget.h"
#include "server/scripting/scripts.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/command_fixture.h"

using namespace tessera;

namespace {

constexpr std::string_view kFunctions[] = {"redis.call",
                                           "redis.pcall",
                                           "redis.error_reply",
                                           "redis.status_reply",
                                           "redis.sha1hex",
                                           "redis.log",
                                           "redis.setresp",
                                           "redis.set_repl",
                                           "redis.acl_check_cmd",
                                           "redis.breakpoint",
                                           "redis.debug",
                                           "redis.replicate_commands",
                                           "cjson.encode",
                                           "cjson.decode",
                                           "cjson.new",
                                           "cjson.encode_sparse_array",
                                           "cjson.encode_max_depth",
                                           "cjson.decode_max_depth",
                                           "cjson.encode_number_precision",
                                           "cjson.encode_keep_buffer",
                                           "cjson.encode_invalid_numbers",
                                           "cjson.decode_invalid_numbers",
                                           "cmsgpack.pack",
                                           "cmsgpack.unpack",
                                           "cmsgpack.unpack_one",
                                           "cmsgpack.unpack_limit",
                                           "struct.pack",
                                           "struct.unpack",
                                           "struct.size",
                                           "bit.tohex",
                                           "bit.rol",
                                           "bit.band",
                                           "bit.lshift",
                                           "string.byte",
                                           "string.char",
                                           "string.dump",
                                           "string.find",
                                           "string.format",
                                           "string.gmatch",
                                           "string.gsub",
                                           "string.len",
                                           "string.lower",
                                           "string.match",
                                           "string.rep",
                                           "string.reverse",
                                           "string.sub",
                                           "table.concat",
                                           "table.foreach",
                                           "table.insert",
                                           "table.maxn",
                                           "table.move",
                                           "table.remove",
                                           "table.sort",
                                           "math.floor",
                                           "math.random",
                                           "math.randomseed",
                                           "coroutine.create",
                                           "coroutine.isyieldable",
                                           "coroutine.resume",
                                           "coroutine.wrap",
                                           "coroutine.status",
                                           "coroutine.yield",
                                           "rawget",
                                           "rawset",
                                           "rawequal",
                                           "setmetatable",
                                           "getmetatable",
                                           "pairs",
                                           "ipairs",
                                           "next",
                                           "pcall",
                                           "xpcall",
                                           "error",
                                           "assert",
                                           "select",
                                           "tonumber",
                                           "tostring",
                                           "type",
                                           "unpack",
                                           "load",
                                           "loadstring",
                                           "collectgarbage",
                                           "gcinfo",
                                           "os.clock",
                                           "redis.foo",
                                           "v[1]"};

// The first values of a program, in Lua.
constexpr std::string_view kValues[] = {
    "function(...) return ... end",
    "function() error({}) end",
    "function() return redis.call('get', 'k') end",
    "function(...) return coroutine.yield(...) end",
    "function() collectgarbage() end",
    "function(...) return (('x'):gsub('.', v[6])) end",
    "coroutine.create(function(...) while true do coroutine.yield(...) end end)",
    "0",
    "1",
    "-1",
    "2",
    "3.5",
    "33",
    "255",
    "65536",
    "2^31",
    "-2^31",
    "2^32",
    "2^53",
    "2^63",
    "-2^63",
    "1e308",
    "1/0",
    "0/0",
    "''",
    "'a'",
    "'get'",
    "'set'",
    "'lpush'",
    "'k'",
    "'l'",
    "'hgetall'",
    "'zrange'",
    "'eval'",
    "'subscribe'",
    "'\\0'",
    "'%s%d%q'",
    "'%99.99f'",
    "'[%a'",
    "'()()'",
    "'i32'",
    "'>I8c0s!16d'",
    "'i2147483647'",
    "'c4294967296'",
    "'{\"a\":[1,{}]}'",
    "'[[[['",
    "'\\221\\255\\255\\255\\255'",
    "'\\223\\255\\255\\255\\255\\1'",
    "'\\219\\255\\255\\255\\255'",
    "string.rep('\\145', 9000)",
    "string.rep('[', 2000)",
    "string.rep('x', 5000)",
    "'return ...'",
    "'\\27LJ'",
    "'\\27Lua'",
    "'return [[ [[ = ]]'",
    "'[\"a\\\\u00e9\\\\ud83d\\\\ude00\\\\n\", -1e5, 0x1, nan]'",
    "'collect'",
    "'count'",
    "'stop'",
    "'#'",
    "{}",
    "{1, 2, 3}",
    "{1, nil, 3}",
    "{a=1}",
    "{ok='x'}",
    "{err='x'}",
    "{ok={}}",
    "{err=1}",
    "{map={a={}}}",
    "{set={a=1}}",
    "{double='x'}",
    "{big_number=1}",
    "{verbatim_string={}}",
    "{verbatim_string={format='texts', string='x'}}",
    "{[1e10]=1}",
    "{[2^53]=1, [-1]=2}",
    "cjson.null",
    "KEYS",
    "ARGV",
    "_G",
    "redis",
    "string",
    "getmetatable('')",
    "setmetatable({}, {__index=function(t, k) return k end})",
    "setmetatable({}, {__index=error, __tostring=error, __len=error, __call=error, __metatable=1})",
    "true",
    "false",
    "nil",
    "(function() local t = {} t[1] = t t.t = t return t end)()",
    "(function() local t = {} for i = 1, 300 do t = {t} end return t end)()"};

// `c` calls a function by its number, and keeps what it gives, if that is not too long for those that search in it.
constexpr std::string_view kCalls = R"(
local function c(f, x, y, z)
  local _, result = pcall(f, v[x], v[y], v[z])
  if type(result) == 'string' and #result > 10000 then result = result:sub(1, 100) end
  n = n + 1
  v[n] = result
end
)";

void Require(bool holds, std::string_view what, std::string_view program) {
  if (holds) return;
  fmt::print(stderr, "not so: {} after\n{}\n", what, program);
  std::abort();
}

std::string ProgramOf(std::span<const uint8_t> bytes) {
  std::string program = "local v = {}\n";
  for (size_t i = 0; i < std::size(kValues); ++i) program += fmt::format("v[{}] = {}\n", i + 1, kValues[i]);
  program += fmt::format("local n = {}", std::size(kValues));
  program += kCalls;
  size_t count = std::size(kValues);
  constexpr size_t kCallsMax = 100;
  for (size_t calls = 0; calls < kCallsMax && bytes.size() >= 4; ++calls, bytes = bytes.subspan(4)) {
    const auto value = [&](size_t i) { return bytes[i] % count + 1; };
    program +=
        fmt::format("c({}, {}, {}, {})\n", kFunctions[bytes[0] % std::size(kFunctions)], value(1), value(2), value(3));
    ++count;
  }
  return program + (count % 2 == 0 ? "return v" : "return v[n]");
}

constexpr std::string_view kPrograms[] = {
    "#!lua flags=no-writes,allow-oom\nreturn redis.call('get', KEYS[1])",
    "local function f(x) if x == 0 then return redis.call('incr', 'k') end return f(x - 1) end return f(5)",
    "return (function() return redis.pcall('set', 'k', [[a]], ']]') end)(), [==[ x ]==] --[[ y ]]",
    "local t = {} for i = 1, 10 do t[i] = i end repeat t[#t] = nil until #t == 0 return {t, function() return 1 end}",
    "while true do break end if KEYS[1] then return 'a\\'b' elseif ARGV[1] then return \"\\\"\" else return end",
    "--[[ a [[ b ]] local s = [[ [[=]] .. '[[' x = 1",
    "for i = 1, 3 do if i == 2 then goto next end redis.call('incr', 'k') ::next:: end",
    "local t = {} for i = 1, 7999 do t[i] = i end return redis.call('rpush', 'l', unpack(t))",
    R"(return cjson.encode(cjson.decode('{"a":[1,-2.5e3,null,true],"\\u00e9\\ud83d\\ude00":"\\n\\/"}')))",
    "return cjson.decode(ARGV[1]), struct.unpack('>I4', 'abcd')"};

}  // namespace

std::vector<std::string> FuzzCorpus() {
  std::vector<std::string> corpus;
  for (std::string_view program : kPrograms) corpus.push_back('\0' + std::string(program));
  std::mt19937 random(1);
  for (int i = 0; i < 60; ++i) {
    std::string calls(1, '\1');
    for (int byte = 0; byte < 160; ++byte) calls.push_back(static_cast<char>(random()));
    corpus.push_back(std::move(calls));
  }
  return corpus;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const bool kQuiet = log::Open("/dev/null", log::Level::kWarning).empty();
  if (size == 0 || !kQuiet) return 0;
  static CommandFixture server;
  server.options.mutable_config().maxmemory = scripting::MemoryBudget::kLimitMin;  // so much goes to scripts, too
  server("FLUSHALL");
  // No event loop frees these, and they would fill maxmemory.
  while (server.keyspace.FreeStep()) continue;
  server.TakePropagated();
  server("SCRIPT FLUSH");
  server("RPUSH l a b");
  const std::string program = data[0] % 4 == 0 ? std::string(reinterpret_cast<const char*>(data) + 1, size - 1)
                                               : ProgramOf({data + 1, size - 1});
  {
    const RunningScript::Loading in_time(server.services.scripts.running());  // what loops is ended
    const protocol::Reply reply = server.Execute(server.session, {"EVAL", program, "1", "k", "[1]"});
    // What reads it here goes no deeper than this.
    const bool deep = std::ranges::count(reply.text, '*') >= 64;
    Require(deep || !(reply.IsError() && reply.text.starts_with("not exactly one reply")), reply.text.substr(0, 1000),
            program);
  }
  const std::string next = server("EVAL 'return redis.call(\"incr\", \"another\")' 0");
  Require(next == ":1", fmt::format("the next script runs ({})", next), program);
  return 0;
}
