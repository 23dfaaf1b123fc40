// JSON's parser, paths and stored form.
//
//   input = 'p' path '\n' JSON text | 'c' CBOR | 'e' a seed for random edits
//
// The text's two readers agree, and printing loses nothing. Edits have the same effect as on a plain tree, and leave
// earlier copies of the document unchanged.
#include <fmt/format.h>

#include <cstdlib>
#include <random>

#include "server/store/relocator.h"
#include "server/types/json/cbor.h"
#include "server/types/json/parser.h"
#include "server/types/json/path.h"
#include "server/types/json/printer.h"
#include "server/types/json/syntax_check.h"
#include "server/types/json/text.h"
#include "tests/fuzz/fuzz.h"

using namespace tessera;
using namespace tessera::json;

namespace {

void Require(bool holds, std::string_view what) {
  if (holds) return;
  fmt::print(stderr, "violated: {}\n", what);
  std::abort();
}

void RequireText(const Document& document, const std::string& text) {
  Require(document.view().Text() == text, "the text");
  Require(document.view().text_bytes() == text.size(), "the length of the text");
  TextPieces pieces(document.view());
  std::string joined;
  for (std::string piece; !(piece = pieces.Next(1000)).empty();) joined += piece;
  Require(joined == text, "the text in pieces");
}

void CheckPath(const Path& path, const Document& document) {
  std::vector<View> matches;
  Locations locations;
  uint64_t budget = 20'000;
  tessera::ByteBudget memory(1 << 16);
  if (!path.Select(document.view(), matches, &locations, budget, memory)) return;
  Require(locations.size() == matches.size() && (!path.singular() || matches.size() <= 1), "the number of matches");
  Document copy = document;
  copy.Edit(locations, Document::Overlaps::kChange, [&](Document& value, size_t index) {
    Require(value.view().Text() == matches[index].Text(), "a location leads to its match");
  });
  copy.Edit(locations, Document::Overlaps::kSkip, [](Document& value, size_t /*index*/) { value = {}; });
  Require(copy.empty() || Parser().Parse(copy.view().Text()), "valid text after a deletion");
}

void CheckTextAndPath(std::string_view input) {
  const std::string_view path_text = input.substr(0, input.find('\n')), text = input.substr(path_text.size());
  Parser parser;
  const std::optional<Document> document = parser.Parse(text);
  Require(document.has_value() == CheckSyntax(text, kDepthMax).error.empty(), "both readers agree");
  if (document) {
    const std::string compact = document->view().Text();
    std::string spaced;
    const Layout layout = {"\t", "\n", " "};
    AppendWithLayout(compact, layout, spaced);
    Require(static_cast<double>(spaced.size()) == BytesWithLayout(compact, layout), "the size is known beforehand");
    RequireText(parser.Parse(spaced).value(), compact);
    parser.Parse(text, kDepthMax, &kFloatTypes[text.size() % std::size(kFloatTypes)]);
  }
  for (const Path::Spelling spelling : {Path::Spelling::kStrict, Path::Spelling::kLenient}) {
    std::string error;
    const std::optional<Path> path = Path::Compile(path_text, error, spelling);
    Require(path.has_value() == error.empty(), "an error for a refused path");
    if (path && document) CheckPath(*path, *document);
  }
  std::string error;
  const std::optional<Path> projection = Path::CompileProjection(path_text, error);
  if (projection && projection->projects() && document) {
    uint64_t work = 100'000;
    ByteBudget memory(1 << 20);
    projection->Project(document->view(), work, memory);
  }
}

struct Tree {
  std::string label, text;  // the text of a scalar, or the two brackets
  std::vector<Tree> members;

  bool is_array() const { return text == "[]"; }
  bool is_object() const { return text == "{}"; }
  std::string Text() const {
    if (!is_array() && !is_object()) return text;
    std::string out(1, text[0]);
    for (const Tree& member : members) out.append(out.size() > 1 ? "," : "").append(member.label).append(member.Text());
    return out + text[1];
  }
};

class RandomEdits {
 public:
  explicit RandomEdits(std::string_view seed) : random_(std::hash<std::string_view>()(seed)) {}

  void Run() {
    Tree tree = Draw(0, 2);
    Document document = DocumentOf(tree), copy = document;
    std::string text_of_copy = tree.Text();
    for (int round = 0; round < 12; ++round) {
      for (size_t edits = 1 + Below(8); edits > 0; --edits) EditSomewhere(tree, document);
      if (Below(3) == 0) Relocate(document);
      RequireText(document, tree.Text());
      if (Below(3) != 0) continue;
      RequireText(copy, text_of_copy);
      Require(Equal(document.view(), DocumentOf(tree).view(), Numbers::kByKindAndValue), "equal to its text");
      copy = document;
      text_of_copy = tree.Text();
    }
  }

 private:
  size_t Below(size_t limit) { return random_() % limit; }
  std::string NewLabel() { return LabelOf(std::string(Below(200) == 0 ? 5000 : 0, 'n') + std::to_string(names_++)); }
  Document DocumentOf(const Tree& tree) { return parser_.Parse(tree.Text()).value(); }

  Tree Draw(size_t depth, size_t kinds = 6) {
    const size_t kind = depth > 1 ? 2 + Below(4) : Below(kinds);
    if (kind > 2) return {.text = std::to_string(random_() >> Below(64))};
    if (kind == 2) return {.text = Quoted(std::string(Below(Below(20) == 0 ? 3000 : 30), "a\"\1]"[Below(4)]))};
    Tree tree{.text = kind == 0 ? "[]" : "{}"};
    for (size_t count = Below(Below(depth == 0 ? 2 : 40) == 0 ? 300 : 5); count > 0; --count) {
      tree.members.push_back(Draw(depth + 1));
      if (kind == 1) tree.members.back().label = NewLabel();
    }
    return tree;
  }

  static uint32_t PositionOf(View parent, const Tree& tree, size_t index) {
    return (tree.is_array() ? parent.At(index) : parent.Find(tree.members[index].label)).value().position;
  }

  void EditSomewhere(Tree& root, Document& document) {
    Tree* tree = &root;
    View view = document.view();
    std::vector<uint32_t> steps;
    while (!tree->members.empty() && Below(3) == 0) {
      const size_t index = Below(tree->members.size());
      steps.push_back(PositionOf(view, *tree, index));
      view = view.AtPosition(steps.back()).value;
      tree = &tree->members[index];
    }
    Locations location;
    location.Add(steps);
    document.Edit(location, Document::Overlaps::kSkip, [&](Document& value, size_t /*index*/) { Edit(*tree, value); });
  }

  void Edit(Tree& tree, Document& value) {
    std::vector<Tree>& members = tree.members;
    if (tree.text[0] == '"') {
      const std::string suffix = Quoted(std::string(Below(1500), 's'));
      value.AppendString(View(suffix));
      tree.text.replace(tree.text.size() - 1, 1, suffix.substr(1));
    } else if (!tree.is_array() && !tree.is_object()) {
      Tree other = Draw(0);
      other.label = tree.label;
      tree = std::move(other);
      value = DocumentOf(tree);
    } else if (Below(3) == 0) {
      ReplaceOrRemoveSome(tree, value);
    } else if (tree.is_array() && Below(4) == 0) {
      const size_t index = Below(members.size() + 1), count = Below(members.size() - index + 1);
      value.Erase(index, count);
      members.erase(members.begin() + index, members.begin() + index + count);
    } else {
      for (size_t count = 1 + Below(Below(4) == 0 ? 80 : 2); count > 0; --count) AddMember(tree, value);
    }
  }

  void AddMember(Tree& tree, Document& value) {
    const size_t index = tree.is_array() && Below(2) == 0 ? Below(tree.members.size() + 1) : tree.members.size();
    Tree& member = *tree.members.insert(tree.members.begin() + index, Draw(1));
    const Document added = DocumentOf(member);
    if (tree.is_object()) {
      member.label = NewLabel();
      Require(!value.view().Find(member.label), "a new name is not found");
      value.Add(member.label, added.view());
    } else {
      index + 1 == tree.members.size() ? value.Append({&added, 1}) : value.Insert(index, {&added, 1});
    }
  }

  void ReplaceOrRemoveSome(Tree& tree, Document& value) {
    const size_t percent = Below(101), removed_percent = Below(2) == 0 ? 100 : 30;
    Locations locations;
    std::vector<Document> replacements;
    for (size_t index = tree.members.size(); index-- > 0;) {
      if (Below(100) >= percent) continue;
      const uint32_t position = PositionOf(value.view(), tree, index);
      locations.Add({&position, 1});
      Tree& member = tree.members[index];
      Tree other = Below(100) < removed_percent ? Tree() : Draw(1);
      replacements.push_back(other.text.empty() ? Document() : DocumentOf(other));
      other.label = member.label;
      member = std::move(other);
    }
    std::erase_if(tree.members, [](const Tree& member) { return member.text.empty(); });
    value.Edit(locations, Document::Overlaps::kSkip, [&](Document& old, size_t index) { old = replacements[index]; });
  }

  void Relocate(Document& document) {
    Node* node = LinkIn(document.view().slot());
    if (node == nullptr) return;
    Hold(node);
    document = {};
    store::Relocator relocator(store::Arena::Blocks::kAll);
    for (uint64_t from = 0; from < TotalsOf(*node).blocks;) {
      relocator.SetBudget(Below(50));
      const uint64_t next = Container::Relocate(node, from, relocator);
      Require(std::exchange(from, next) < next, "relocation advances");
    }
    document = Document::Adopt(LinkTo(node));
  }

  std::mt19937_64 random_;
  Parser parser_;
  size_t names_ = 0;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (input.starts_with('p')) CheckTextAndPath(input.substr(1));
  if (input.starts_with('e')) RandomEdits(input).Run();
  if (input.starts_with('c'))
    if (const std::optional<std::string> text = CborToText(input.substr(1)); text && IsUtf8(*text))
      Require(Parser().Parse(*text, kForeignDepthMax).has_value(), "CBOR gives valid text");
  return 0;
}

std::vector<std::string> FuzzCorpus() {
  using namespace std::string_literals;
  const std::string small =
      R"({"a":[1,-0,2.5e3,"x\n\u00e4\ud83d\ude00",null,[true]],"b":{"a":18446744073709551616,"a":"xy"}})";
  const std::string large = R"([{"a":")" + std::string(2100, 'x') + R"("},)" + small + "]";
  std::vector<std::string> corpus = {
      "e", "c\xa2\x61k\x9f\x01\x38\x63\xf9\x3e\x00\xf6\xff\x61v\xd8\x55\x44\x00\x00\xc0\x3f"s};
  for (const char* path :
       {"$", ".b.a", "a[-1][0]", "$..a", "$..*", "$.a[0,0,'x',1:4:2,::-1]", R"($["\u0061"].*)", "$..[?(@.a)]",
        R"($..[?@ > 1 && !(@ == "x" || @.a != $.b.a)])", R"($..[?(@ =~ "(?i)^X\\w+")])",
        "$..[?match(@, $.b.a) || search(@, 'x.')]", "$..[?length(@) * 2 - -1 >= count(@..*) % 3]",
        R"($..[?@ in [1, {"a": [null]}] || @ subsetof $.a || @ empty true])",
        "$..[?@.first().abs() / 2 < avg([1, 2.5]) + index(@, -2)]", "$..[?concat(@, 'y') sizeof value(@.a)]"})
    for (const std::string& text : {small, small, large}) corpus.push_back("p"s + path + "\n" + text);
  return corpus;
}
