#include "server/types/json/commands.h"

#include "server/types/handlers.h"

namespace tessera::json {
namespace {

constexpr ArgSpec IntegerArg(std::string_view name, uint8_t flags = 0) {
  return {.name = name, .type = ArgType::kInteger, .flags = flags};
}
constexpr ArgSpec OptionArg(std::string_view name, std::string_view token) {
  return {.name = name, .flags = kOptional, .token = token};
}

constexpr ArgSpec kKeyArg = kOneKey[0], kPathArg = {.name = "path"}, kValueArg = {.name = "value"};
constexpr ArgSpec kOptionalPath = {.name = "path", .flags = kOptional}, kValues = {.name = "value", .flags = kMultiple};
constexpr ArgSpec kLookArgs[] = {kKeyArg, kOptionalPath};
constexpr ArgSpec kTriple[] = {kKeyArg, kPathArg, kValueArg};
constexpr ArgSpec kConditions[] = {Token("nx", "NX"), Token("xx", "XX")};
constexpr ArgSpec kFloatNames[] = {Token("bf16", "BF16"), Token("fp16", "FP16"), Token("fp32", "FP32"),
                                   Token("fp64", "FP64")};
constexpr ArgSpec kSetArgs[] = {
    kKeyArg,
    kPathArg,
    kValueArg,
    {.name = "condition", .type = ArgType::kOneOf, .flags = kOptional, .children = kConditions},
    {.name = "fpha", .type = ArgType::kOneOf, .flags = kOptional, .token = "FPHA", .children = kFloatNames}};
constexpr ArgSpec kSetManyArgs[] = {
    {.name = "triplet", .type = ArgType::kBlock, .flags = kMultiple, .children = kTriple}};
constexpr ArgSpec kGetArgs[] = {kKeyArg,
                                OptionArg("indent", "INDENT"),
                                OptionArg("newline", "NEWLINE"),
                                OptionArg("space", "SPACE"),
                                {.name = "path", .flags = kOptional | kMultiple}};
constexpr ArgSpec kGetManyArgs[] = {kSomeKeys[0], kPathArg};
constexpr ArgSpec kToggleArgs[] = {kKeyArg, kPathArg};
constexpr ArgSpec kStringAppendArgs[] = {kKeyArg, kOptionalPath, kValueArg};
constexpr ArgSpec kAppendArgs[] = {kKeyArg, kPathArg, kValues};
constexpr ArgSpec kIndexArgs[] = {kKeyArg, kPathArg, kValueArg, IntegerArg("start", kOptional),
                                  IntegerArg("stop", kOptional)};
constexpr ArgSpec kInsertArgs[] = {kKeyArg, kPathArg, IntegerArg("index"), kValues};
constexpr ArgSpec kPopArgs[] = {kKeyArg, kOptionalPath, IntegerArg("index", kOptional)};
constexpr ArgSpec kTrimArgs[] = {kKeyArg, kPathArg, IntegerArg("start"), IntegerArg("stop")};
constexpr ArgSpec kDebugWords[] = {Token("memory", "MEMORY"), Token("depth", "DEPTH"), Token("fields", "FIELDS"),
                                   Token("help", "HELP")};
constexpr ArgSpec kDebugArgs[] = {{.name = "subcommand", .type = ArgType::kOneOf, .children = kDebugWords},
                                  {.name = "key", .type = ArgType::kKey, .flags = kOptional, .key_spec = 0},
                                  kOptionalPath};

constexpr KeySpec kAllButLast[] = {{.flags = kKeyRO | kKeyAccess, .index = 1, .last_key = -2}};
constexpr KeySpec kEveryThird[] = {{.flags = kKeyRW | kKeyAccess | kKeyUpdate, .index = 1, .last_key = -1, .step = 3}};
constexpr KeySpec kSecondArgument[] = {{.flags = kKeyRO | kKeyAccess, .index = 2}};

constexpr uint64_t kGrows = kWrite | kDenyOom;
constexpr std::string_view kPerMatch = "O(1) for each match.", kBySize = "O(N) in the size of the values.";

constexpr CommandRow kCommands[] = {
    KeyCommand("json.arrappend", -4, kGrows, ArrayAppend, kAppendArgs, "1.0.0", kPerMatch,
               "Appends values to the arrays at a path."),
    KeyCommand("json.arrindex", -4, kReadOnly, ArrayIndex, kIndexArgs, "1.0.0", kBySize,
               "Returns the first index of a value in the arrays at a path."),
    KeyCommand("json.arrinsert", -5, kGrows, ArrayInsert, kInsertArgs, "1.0.0", kBySize,
               "Inserts values into the arrays at a path."),
    KeyCommand("json.arrlen", -2, kReadOnly, ArrayLength, kLookArgs, "1.0.0", kPerMatch,
               "Returns the lengths of the arrays at a path."),
    KeyCommand("json.arrpop", -2, kWrite, ArrayPop, kPopArgs, "1.0.0", "O(1) for the last element, otherwise O(N).",
               "Removes and returns an element of the arrays at a path."),
    KeyCommand("json.arrtrim", 5, kWrite, ArrayTrim, kTrimArgs, "1.0.0", kBySize,
               "Keeps a range of the arrays at a path."),
    KeyCommand("json.clear", -2, kWrite, Clear, kLookArgs, "2.0.0", kBySize,
               "Empties the arrays and objects at a path, and sets the numbers to 0."),
    WithKeys(kSecondArgument,
             KeyCommand("json.debug", -2, kReadOnly, Debug, kDebugArgs, "1.0.0", kPerMatch,
                        "Returns the memory usage, depth or number of fields of the values at a path.")),
    KeyCommand("json.del", -2, kWrite, Delete, kLookArgs, "1.0.0", kBySize, "Deletes the values at a path."),
    KeyCommand("json.forget", -2, kWrite, Delete, kLookArgs, "1.0.0", kBySize,
               "Deletes the values at a path, as JSON.DEL does."),
    KeyCommand("json.get", -2, kReadOnly, Get, kGetArgs, "1.0.0", kBySize,
               "Returns the values at one or more paths as JSON text."),
    KeyCommand("json.merge", -4, kGrows, Merge, kTriple, "2.6.0", kBySize,
               "Applies a JSON merge patch to the values at a path."),
    WithKeys(kAllButLast, With({.splitting = {.step = 1, .tail = 1}},
                               KeyCommand("json.mget", -3, kReadOnly, GetMany, kGetManyArgs, "1.0.0", kBySize,
                                          "Returns the values at a path of several documents."))),
    WithKeys(kEveryThird, With({.merging = Merging::kAllSucceed,
                                .splitting = {.step = 3},
                                .owners_reply = true,
                                .is_all_or_nothing = true,
                                .repetition = Repetition::kForEachKey},
                               KeyCommand("json.mset", -4, kGrows, SetMany, kSetManyArgs, "2.6.0", kBySize,
                                          "Sets values in several documents atomically."))),
    KeyCommand("json.numincrby", 4, kWrite, IncrementBy, kTriple, "1.0.0", kPerMatch, "Adds to the numbers at a path."),
    KeyCommand("json.nummultby", 4, kWrite, MultiplyBy, kTriple, "1.0.0", kPerMatch,
               "Multiplies the numbers at a path."),
    KeyCommand("json.numpowby", 4, kWrite, RaiseTo, kTriple, "1.0.0", kPerMatch,
               "Raises the numbers at a path to a power."),
    KeyCommand("json.objkeys", -2, kReadOnly, ObjectKeys, kLookArgs, "1.0.0", kBySize,
               "Returns the member names of the objects at a path."),
    KeyCommand("json.objlen", -2, kReadOnly, ObjectLength, kLookArgs, "1.0.0", kPerMatch,
               "Returns the numbers of members of the objects at a path."),
    KeyCommand("json.resp", -2, kReadOnly, Resp, kLookArgs, "1.0.0", kBySize,
               "Returns the values at a path as nested arrays."),
    KeyCommand("json.set", -4, kGrows, Set, kSetArgs, "1.0.0", kBySize,
               "Creates a document, or sets the values at a path."),
    KeyCommand("json.strappend", -3, kGrows, StringAppend, kStringAppendArgs, "1.0.0", kPerMatch,
               "Appends to the strings at a path."),
    KeyCommand("json.strlen", -2, kReadOnly, StringLength, kLookArgs, "1.0.0", kPerMatch,
               "Returns the lengths of the strings at a path."),
    KeyCommand("json.toggle", 3, kWrite, Toggle, kToggleArgs, "2.0.0", kPerMatch, "Inverts the booleans at a path."),
    KeyCommand("json.type", -2, kReadOnly, TypeOf, kLookArgs, "1.0.0", kPerMatch,
               "Returns the types of the values at a path."),
};

}  // namespace

std::span<const CommandRow> Commands() { return kCommands; }

}  // namespace tessera::json
