#include <gtest/gtest.h>

#include <random>

#include "server/types/json/parser.h"
#include "server/types/json/path.h"
#include "server/types/json/path_cache.h"
#include "server/types/json/printer.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

Document Parsed(std::string_view text) { return Parser().Parse(text).value(); }

std::string Joined(const std::vector<std::string>& entries, bool is_object) {
  std::string text;
  for (const std::string& entry : entries) text.append(text.empty() ? "" : ",").append(entry);
  return is_object ? "{" + text + "}" : "[" + text + "]";
}

// Canonical text. Some values exceed kInlineBytesMax, so that every stored form occurs.
std::string RandomJson(std::mt19937& random, int depth) {
  const auto kind = random() % (depth > 0 ? 6 : 4);
  if (kind == 0) return std::to_string(static_cast<int32_t>(random()));
  if (kind == 1) return random() % 2 == 0 ? "null" : "-1.5e-7";
  if (kind < 4) return '"' + std::string(random() % 16 == 0 ? 2100 : random() % 90, 'x') + R"(\"]\n\u0001é")";
  std::vector<std::string> entries(random() % 7);
  for (size_t i = 0; i < entries.size(); ++i)
    entries[i] = (kind == 4 ? LabelOf(std::to_string(i)) : "") + RandomJson(random, depth - 1);
  return Joined(entries, kind == 4);
}

std::vector<View> Selected(const Document& document, std::string_view text, Locations* locations = nullptr) {
  std::string error;
  std::vector<View> matches;
  uint64_t work = UINT32_MAX;
  ByteBudget memory;
  EXPECT_TRUE(Path::Compile(text, error).value().Select(document.view(), matches, locations, work, memory));
  return matches;
}

TEST(Json, PrintingAndParsingRoundTrip) {
  std::mt19937 random(1);
  for (int round = 0; round < 200; ++round) {
    const std::string text = RandomJson(random, 4);
    std::string spaced, joined;
    AppendWithLayout(text, {"\t", "\n", " "}, spaced);
    const Document document = Parsed(spaced);
    ASSERT_EQ(document.view().Text(), text);
    ASSERT_EQ(document.view().text_bytes(), text.size());
    TextPieces pieces(document.view());
    for (std::string piece; !(piece = pieces.Next(97)).empty();) joined += piece;
    ASSERT_EQ(joined, text);
  }
}

TEST(Json, ParserNormalisesValidTextAndRefusesOther) {
  EXPECT_EQ(Parsed(R"({"a":1,"b":"\u0041\/","a":1E2})").view().Text(), R"({"a":100.0,"b":"A/"})");
  for (const char* text : {"", "[1,]", "{\"a\"}", "01", "\"\\x\"", "1 2", "\"\xff\"", "nul"})
    EXPECT_FALSE(Parser().Parse(text)) << text;
  EXPECT_TRUE(Parser().Parse("[[1]]", 2));
  EXPECT_FALSE(Parser().Parse("[[[1]]]", 2));
}

TEST(Json, PathsSelectInOrder) {
  const Document document = Parsed(R"({"a":[0,1,2,3,4],"b":[{"n":1,"s":"xy"},{"n":5}],"n":9})");
  const std::pair<const char*, const char*> cases[] = {{"$.a[-1]", "[4]"},
                                                       {".a[1]", "[1]"},
                                                       {"$.a[5]", "[]"},
                                                       {"$.a[3,0]", "[3,0]"},
                                                       {"$.a[1:9:2]", "[1,3]"},
                                                       {"$.a[::-2]", "[4,2,0]"},
                                                       {"$..n", "[9,1,5]"},
                                                       {"$.b[*]['n']", "[1,5]"},
                                                       {"$.a[?(@ > 1 && @ != 3)]", "[2,4]"},
                                                       {"$.b[?(!@.s)].n", "[5]"},
                                                       {"$.b[?(@.n + 4 == $.n)].n", "[5]"},
                                                       {"$.b[?(@.s =~ '^x')].n", "[1]"}};
  for (const auto& [path, expected] : cases) {
    std::vector<std::string> texts;
    for (const View match : Selected(document, path)) texts.push_back(match.Text());
    EXPECT_EQ(Joined(texts, false), expected) << path;
  }
  std::string error;
  for (const char* path : {"$[", "$.a[?(@ >)]", "$['a"}) EXPECT_FALSE(Path::Compile(path, error)) << path;
}

// The value grows into a container of many leaves, and then shrinks to text again.
TEST(Json, EditsAgreeWithAListAndLeaveCopiesUnchanged) {
  for (const bool is_object : {false, true}) {
    std::mt19937 random(2);
    Document document = Parsed(Joined({}, is_object));
    std::vector<std::string> model;
    for (int step = 0; step < 400 || !model.empty(); ++step) {
      const Document copy = step % 3 == 0 ? document : Document();
      const std::string before = Joined(model, is_object), text = RandomJson(random, 1);
      const Document value = Parsed(text);
      if (model.empty() || (step < 400 && random() % 3 != 0)) {
        const size_t at = is_object ? model.size() : random() % (model.size() + 1);
        const std::string label = is_object ? LabelOf(std::to_string(step)) : "";
        is_object ? document.Add(label, value.view()) : document.Insert(at, {&value, 1});
        model.insert(model.begin() + static_cast<ptrdiff_t>(at), label + text);
      } else {
        const size_t at = random() % model.size();
        const std::string label(is_object ? LabelIn(model[at]) : "");
        Locations locations;
        Selected(document, "$[" + (is_object ? label.substr(0, label.size() - 1) : std::to_string(at)) + "]",
                 &locations);
        const bool removes = random() % 3 != 0;
        document.Edit(locations, Document::Overlaps::kSkip,
                      [&](Document& member, size_t) { member = removes ? Document() : value; });
        model[at] = label + text;
        if (removes) model.erase(model.begin() + static_cast<ptrdiff_t>(at));
      }
      const std::string expected = Joined(model, is_object);
      ASSERT_TRUE(document.view().Text() == expected) << step;
      ASSERT_EQ(document.view().text_bytes(), expected.size()) << step;
      ASSERT_TRUE(copy.empty() || copy.view().Text() == before) << step;
    }
    EXPECT_FALSE(document.view().container());
  }
}

TEST(Json, AppendingToAStringLeavesCopiesUnchanged) {
  Document string = Parsed("\"\"");
  const Document suffix = Parsed(Quoted(std::string(99, 'a') + '\n'));
  for (size_t count = 0; count < 60; ++count) {
    const Document copy = count % 4 == 0 ? string : Parsed(string.view().Text());
    string.AppendString(suffix.view());
    ASSERT_EQ(string.view().AsString(), copy.view().AsString() + suffix.view().AsString());
    ASSERT_EQ(string.view().string_bytes(), 100 * (count + 1));
  }
}

TEST(Json, ThePathCacheReturnsWhatCompilingWould) {
  PathCache cache;
  std::string error;
  const auto compile = [&](std::string_view text) { return cache.Compile(text, error, Path::Spelling::kStrict); };
  const SharedPath first = compile("$.first");
  EXPECT_EQ(compile("$.first"), first);
  EXPECT_NE(cache.Compile("$.first", error, Path::Spelling::kValkey), first);
  for (int i = 0; i < 2000; ++i) {
    const std::string name = "name" + std::to_string(i % 500);
    ASSERT_EQ(compile("$." + name)->last_label(), LabelOf(name));
  }
  EXPECT_EQ(first->last_label(), LabelOf("first"));
  EXPECT_TRUE(cache.CompileProjection("$.a + 1", error)->projects());
  EXPECT_EQ(compile("$.a + 1"), nullptr);
  EXPECT_EQ(compile("$." + std::string(1000, 'a')).use_count(), 1);
}

TEST(Json, MergeRemovesNullsAndReplacesArrays) {
  Document document = Parsed(R"({"keep":1,"drop":2,"list":[1,2],"inner":{"x":1}})");
  document.Merge(Parsed(R"({"drop":null,"list":[3],"inner":{"y":2},"new":{"z":null}})").view());
  EXPECT_EQ(document.view().Text(), R"({"keep":1,"list":[3],"inner":{"x":1,"y":2},"new":{}})");
}

}  // namespace
}  // namespace tessera::json
