// The arguments of the FT.* commands, for COMMAND DOCS and the reference.
#pragma once

#include "server/rows/command.h"

namespace tessera::search::syntax {

constexpr ArgSpec Text(std::string_view name, uint8_t flags = 0) { return {.name = name, .flags = flags}; }
constexpr ArgSpec Integer(std::string_view name) { return {.name = name, .type = ArgType::kInteger}; }
constexpr ArgSpec Word(std::string_view token, uint8_t flags = 0) {
  return {.name = token, .type = ArgType::kPureToken, .flags = flags, .token = token};
}
constexpr ArgSpec Flag(std::string_view token) { return Word(token, kOptional); }
constexpr ArgSpec Option(std::string_view token, std::string_view name, ArgType type = ArgType::kString) {
  return {.name = name, .type = type, .flags = kOptional, .token = token};
}
constexpr ArgSpec Count(std::string_view token, std::string_view name) {
  return Option(token, name, ArgType::kInteger);
}
constexpr ArgSpec Clause(std::string_view token, std::span<const ArgSpec> parts, uint8_t flags = kOptional) {
  return {.name = token, .type = ArgType::kBlock, .flags = flags, .token = token, .children = parts};
}
constexpr ArgSpec Clauses(std::string_view token, std::span<const ArgSpec> parts) {
  return Clause(token, parts, kOptional | kMultiple | kMultipleToken);
}
constexpr ArgSpec OneOf(std::string_view name, std::span<const ArgSpec> choices, uint8_t flags = 0,
                        std::string_view token = {}) {
  return {.name = name, .type = ArgType::kOneOf, .flags = flags, .token = token, .children = choices};
}

// ---- parts
inline constexpr ArgSpec kPrefixes[] = {Integer("count"), Text("prefix", kMultiple)};
inline constexpr ArgSpec kWords[] = {Integer("count"), Text("word", kOptional | kMultiple)};
inline constexpr ArgSpec kFields[] = {Integer("count"), Text("field", kMultiple)};
inline constexpr ArgSpec kKeys[] = {Integer("count"), Text("key", kMultiple)};
inline constexpr ArgSpec kArguments[] = {Integer("count"), Text("argument", kOptional | kMultiple)};
inline constexpr ArgSpec kLimit[] = {Integer("offset"), Integer("count")};
inline constexpr ArgSpec kDocumentTypes[] = {Word("HASH"), Word("JSON")};
inline constexpr ArgSpec kSystems[] = {Word("FLAT"), Word("SPHERICAL")};
inline constexpr ArgSpec kShape[] = {OneOf("system", kSystems, kOptional)};
inline constexpr ArgSpec kAlgorithms[] = {Word("FLAT"), Word("HNSW"), Word("SVS-VAMANA")};
inline constexpr ArgSpec kVector[] = {OneOf("algorithm", kAlgorithms), Integer("count"), Text("attribute", kMultiple)};
inline constexpr ArgSpec kFieldTypes[] = {Word("TEXT"),
                                          Word("TAG"),
                                          Word("NUMERIC"),
                                          Word("GEO"),
                                          Clause("GEOSHAPE", kShape, 0),
                                          Clause("VECTOR", kVector, 0)};
inline constexpr ArgSpec kField[] = {Text("field"),
                                     Option("AS", "alias"),
                                     OneOf("type", kFieldTypes),
                                     Option("WEIGHT", "weight", ArgType::kDouble),
                                     Option("PHONETIC", "matcher"),
                                     Option("SEPARATOR", "separator"),
                                     Flag("NOSTEM"),
                                     Flag("CASESENSITIVE"),
                                     Flag("WITHSUFFIXTRIE"),
                                     Flag("INDEXEMPTY"),
                                     Flag("INDEXMISSING"),
                                     Flag("SORTABLE"),
                                     Flag("UNF"),
                                     Flag("NOINDEX")};
inline constexpr ArgSpec kRange[] = {Text("field"), Text("min"), Text("max")};
inline constexpr ArgSpec kCircle[] = {Text("field"), Text("longitude"), Text("latitude"), Text("radius"), Text("unit")};
inline constexpr ArgSpec kSummary[] = {Clause("FIELDS", kFields), Count("FRAGS", "fragments"), Count("LEN", "words"),
                                       Option("SEPARATOR", "separator")};
inline constexpr ArgSpec kTags[] = {Text("open"), Text("close")};
inline constexpr ArgSpec kHighlight[] = {Clause("FIELDS", kFields), Clause("TAGS", kTags)};
inline constexpr ArgSpec kDirections[] = {Word("ASC"), Word("DESC")};
inline constexpr ArgSpec kSortField[] = {Text("field"), OneOf("order", kDirections, kOptional)};
inline constexpr ArgSpec kFormats[] = {Word("STRING"), Word("EXPAND")};
inline constexpr ArgSpec kReducer[] = {Text("function"), Integer("count"), Text("argument", kOptional | kMultiple),
                                       Option("AS", "name")};
inline constexpr ArgSpec kGroup[] = {Integer("count"), Text("property", kOptional | kMultiple),
                                     Clauses("REDUCE", kReducer)};
inline constexpr ArgSpec kSort[] = {Integer("count"), Text("property", kMultiple), Count("MAX", "rows")};
inline constexpr ArgSpec kExpression[] = {Text("expression")};
inline constexpr ArgSpec kNamedExpression[] = {Text("expression"), Option("AS", "name")};
inline constexpr ArgSpec kBatches[] = {Count("COUNT", "rows"), Count("MAXIDLE", "milliseconds")};
inline constexpr ArgSpec kTextRanking[] = {Text("query"), Option("SCORER", "scorer"), Option("YIELD_SCORE_AS", "name")};
inline constexpr ArgSpec kVectorMethods[] = {Clause("KNN", kArguments, 0), Clause("RANGE", kArguments, 0)};
inline constexpr ArgSpec kVectorRanking[] = {Text("field"), Text("vector"), OneOf("method", kVectorMethods, kOptional),
                                             Option("FILTER", "query"), Option("YIELD_SCORE_AS", "name")};
inline constexpr ArgSpec kCombinations[] = {Clause("RRF", kArguments, 0), Clause("LINEAR", kArguments, 0)};
inline constexpr ArgSpec kQueryTypes[] = {Word("SEARCH"), Word("AGGREGATE"), Word("HYBRID")};
inline constexpr ArgSpec kCursorActions[] = {Word("READ"), Word("DEL"), Word("GC")};
inline constexpr ArgSpec kDebugActions[] = {Word("TTL"), Word("GC_FORCEINVOKE")};
inline constexpr ArgSpec kConfigActions[] = {Word("GET"), Word("SET"), Word("HELP")};
inline constexpr ArgSpec kInclusions[] = {Word("INCLUDE"), Word("EXCLUDE")};
inline constexpr ArgSpec kTerms[] = {OneOf("use", kInclusions), Text("dictionary")};
inline constexpr ArgSpec kPair[] = {Text("field"), Text("value")};

// ---- commands
inline constexpr ArgSpec kIndex[] = {Text("index")};
inline constexpr ArgSpec kCreate[] = {Text("index"),
                                      OneOf("type", kDocumentTypes, kOptional, "ON"),
                                      Clause("PREFIX", kPrefixes),
                                      Option("FILTER", "filter"),
                                      Option("LANGUAGE", "language"),
                                      Option("LANGUAGE_FIELD", "language-field"),
                                      Option("SCORE", "score", ArgType::kDouble),
                                      Option("SCORE_FIELD", "score-field"),
                                      Option("PAYLOAD_FIELD", "payload-field"),
                                      Flag("MAXTEXTFIELDS"),
                                      Count("TEMPORARY", "seconds"),
                                      Flag("NOOFFSETS"),
                                      Flag("NOHL"),
                                      Flag("NOFIELDS"),
                                      Flag("NOFREQS"),
                                      Clause("STOPWORDS", kWords),
                                      Flag("SKIPINITIALSCAN"),
                                      Clause("SCHEMA", kField, kMultiple)};
inline constexpr ArgSpec kAlter[] = {Text("index"), Flag("SKIPINITIALSCAN"), Word("SCHEMA"),
                                     Clause("ADD", kField, kMultiple)};
inline constexpr ArgSpec kDropIndex[] = {Text("index"), Flag("DD")};
inline constexpr ArgSpec kDrop[] = {Text("index"), Flag("KEEPDOCS")};
inline constexpr ArgSpec kAlias[] = {Text("alias")};
inline constexpr ArgSpec kAliasOfIndex[] = {Text("alias"), Text("index")};
inline constexpr ArgSpec kSynUpdate[] = {Text("index"), Text("group"), Flag("SKIPINITIALSCAN"),
                                         Text("term", kMultiple)};
inline constexpr ArgSpec kSearch[] = {Text("index"),
                                      Text("query"),
                                      Flag("NOCONTENT"),
                                      Flag("VERBATIM"),
                                      Flag("NOSTOPWORDS"),
                                      Flag("WITHSCORES"),
                                      Flag("WITHPAYLOADS"),
                                      Flag("WITHSORTKEYS"),
                                      Clauses("FILTER", kRange),
                                      Clauses("GEOFILTER", kCircle),
                                      Clause("INKEYS", kKeys),
                                      Clause("INFIELDS", kFields),
                                      Clause("RETURN", kFields),
                                      Clause("SUMMARIZE", kSummary),
                                      Clause("HIGHLIGHT", kHighlight),
                                      Count("SLOP", "slop"),
                                      Count("TIMEOUT", "milliseconds"),
                                      Flag("INORDER"),
                                      Option("LANGUAGE", "language"),
                                      Option("SCORER", "scorer"),
                                      Flag("EXPLAINSCORE"),
                                      Option("PAYLOAD", "payload"),
                                      Clause("SORTBY", kSortField),
                                      Clause("LIMIT", kLimit),
                                      Clause("PARAMS", kArguments),
                                      Count("DIALECT", "dialect"),
                                      OneOf("format", kFormats, kOptional, "FORMAT"),
                                      Flag("SOMESHARDS")};
inline constexpr ArgSpec kAggregate[] = {Text("index"),
                                         Text("query"),
                                         Flag("VERBATIM"),
                                         Flag("ADDSCORES"),
                                         Option("SCORER", "scorer"),
                                         Clause("LOAD", kFields),
                                         Count("TIMEOUT", "milliseconds"),
                                         Clauses("GROUPBY", kGroup),
                                         Clause("SORTBY", kSort),
                                         Clauses("APPLY", kNamedExpression),
                                         Clause("LIMIT", kLimit),
                                         Clauses("FILTER", kExpression),
                                         Flag("WITHCOUNT"),
                                         Clause("WITHCURSOR", kBatches),
                                         Clause("PARAMS", kArguments),
                                         Count("DIALECT", "dialect"),
                                         OneOf("format", kFormats, kOptional, "FORMAT"),
                                         Flag("SOMESHARDS")};
inline constexpr ArgSpec kHybrid[] = {Text("index"),
                                      Clause("SEARCH", kTextRanking, 0),
                                      Clause("VSIM", kVectorRanking, 0),
                                      OneOf("combination", kCombinations, kOptional, "COMBINE"),
                                      Clause("LOAD", kFields),
                                      Clauses("GROUPBY", kGroup),
                                      Clauses("APPLY", kNamedExpression),
                                      Clause("SORTBY", kSort),
                                      Clauses("FILTER", kExpression),
                                      Clause("LIMIT", kLimit),
                                      Flag("EXPLAINSCORE"),
                                      Clause("PARAMS", kArguments),
                                      Count("TIMEOUT", "milliseconds"),
                                      Clause("WITHCURSOR", kBatches)};
inline constexpr ArgSpec kCursor[] = {OneOf("action", kCursorActions), Text("index"), Integer("cursor"),
                                      Count("COUNT", "rows")};
inline constexpr ArgSpec kExplain[] = {Text("index"), Text("query"), Count("DIALECT", "dialect")};
inline constexpr ArgSpec kProfile[] = {Text("index"), OneOf("type", kQueryTypes), Flag("LIMITED"), Word("QUERY"),
                                       Text("argument", kMultiple)};
inline constexpr ArgSpec kTagValues[] = {Text("index"), Text("field")};
inline constexpr ArgSpec kConfig[] = {OneOf("action", kConfigActions), Text("option"), Text("value", kOptional)};
inline constexpr ArgSpec kDebug[] = {OneOf("action", kDebugActions), Text("index")};
inline constexpr ArgSpec kSpellCheck[] = {Text("index"), Text("query"), Count("DISTANCE", "distance"),
                                          Clauses("TERMS", kTerms), Count("DIALECT", "dialect")};
inline constexpr ArgSpec kDictionary[] = {Text("dictionary")};
inline constexpr ArgSpec kDictionaryWords[] = {Text("dictionary"), Text("word", kMultiple)};
inline constexpr ArgSpec kGet[] = {Text("index"), {.name = "key", .type = ArgType::kKey, .key_spec = 0}};
inline constexpr ArgSpec kMGet[] = {Text("index"),
                                    {.name = "key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 0}};
inline constexpr ArgSpec kDel[] = {Text("index"), kGet[1], Flag("DD")};
inline constexpr ArgSpec kAdd[] = {Text("index"),
                                   kGet[1],
                                   Text("score"),
                                   Flag("REPLACE"),
                                   Flag("PARTIAL"),
                                   Flag("NOCREATE"),
                                   Option("LANGUAGE", "language"),
                                   Option("PAYLOAD", "payload"),
                                   Option("IF", "condition"),
                                   Clause("FIELDS", kPair, kMultiple)};
inline constexpr ArgSpec kShard[] = {Text("task"), Text("index"), Text("argument", kMultiple)};
inline constexpr ArgSpec kApply[] = {Text("entry"), Text("version"), Text("body"), Text("argument", kMultiple)};
inline constexpr ArgSpec kVersions[] = {Text("node"), Text("digest")};

}  // namespace tessera::search::syntax
