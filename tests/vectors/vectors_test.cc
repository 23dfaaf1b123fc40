#include <gtest/gtest.h>

#include <map>
#include <random>
#include <set>
#include <thread>

#include "server/vectors/batch.h"
#include "server/vectors/index.h"
#include "server/vectors/lookup.h"
#include "server/vectors/stored_links.h"

namespace tessera::vectors {
namespace {

const Space kSpace(Element::kFloat32, Metric::kL2, 12);

// Points around 20 centres that are far apart.
std::string Draw(std::mt19937& random) {
  std::mt19937 centre(random() % 20);
  std::vector<double> numbers(kSpace.dimensions());
  for (double& number : numbers) number = static_cast<double>(centre() % 4000 + random() % 1000);
  return kSpace.FromNumbers(numbers);
}

void Add(Index& index, Label label, std::string_view vector) {
  index.Append(label, vector, std::hash<std::string_view>()(vector));
  index.Settle();
}

bool Remove(Index& index, Label label) {
  index.Retire(label);
  const bool had_vectors = index.retired() > 0;
  index.Settle();
  return had_vectors;
}

std::vector<Label> LabelsOf(const Matches& result) {
  std::vector<Label> labels;
  for (const Match& match : result) labels.push_back(match.label);
  return labels;
}

double Recall(const Index& index, QueryOptions options) {
  std::mt19937 random(99);
  double found = 0;
  for (int i = 0; i < 50; ++i) {
    const std::string query = Draw(random);
    options.exact = true;
    const std::vector<Label> truth = LabelsOf(index.Nearest(query, 10, options));
    options.exact = false;
    for (const Label label : LabelsOf(index.Nearest(query, 10, options))) found += std::ranges::count(truth, label);
  }
  return found / 500;
}

// Checks the invariants, and returns the whole state.
std::string Describe(const Graph& graph) {
  std::string state = std::to_string(graph.entry());
  const Links& links = graph.links();
  for (Slot slot = 0; slot < graph.size(); ++slot) {
    state += graph.PointAt(slot);
    EXPECT_LE(links.Level(slot), links.Level(graph.entry()));
    for (int layer = 0; layer <= links.Level(slot); ++layer) {
      const auto linked = links.Of(slot, layer);
      EXPECT_EQ(std::set(linked.begin(), linked.end()).size(), linked.size());
      for (const Slot other : linked) {
        EXPECT_TRUE(other != slot && other < graph.size() && links.Has(other, slot, layer));
        state += std::to_string(other) + ",";
      }
    }
  }
  return state;
}

size_t Reachable(const Graph& graph) {
  std::set<Slot> seen = {graph.entry()};
  for (std::vector<Slot> pending = {graph.entry()}; !pending.empty();) {
    const Slot slot = pending.back();
    pending.pop_back();
    for (const Slot other : graph.links().Of(slot, 0))
      if (seen.insert(other).second) pending.push_back(other);
  }
  return seen.size();
}

void Churn(Graph& graph, uint32_t seed, int steps) {
  std::mt19937 random(seed);
  for (int i = 0; i < steps; ++i) {
    if (graph.size() > 0 && random() % 3 == 0) {
      graph.Remove(random() % 8 == 0 ? graph.entry() : random() % graph.size());
    } else {
      const Point point = kSpace.ToPoint(Draw(random));
      graph.Add(point, random());
    }
  }
}

TEST(Space, MeasuresEveryElementTypeAndMetric) {
  for (const Element element :
       {Element::kFloat32, Element::kFloat64, Element::kFloat16, Element::kBfloat16, Element::kInt8, Element::kUint8}) {
    for (const auto& [metric, expected] :
         std::map<Metric, double>{{Metric::kL2, 26}, {Metric::kInnerProduct, -11}, {Metric::kCosine, 0.52}}) {
      const Space space(element, metric, 3);
      const Point a = space.ToPoint(space.FromNumbers({{3, 4, 0}})), b = space.ToPoint(space.FromNumbers({{0, 3, 4}}));
      EXPECT_NEAR(space.Distance(a.data(), b.data()), expected, 1e-7);
    }
  }
  const Space bits(Element::kBit, Metric::kCosine, 4);
  EXPECT_EQ(bits.Distance(bits.FromNumbers({{1, 1, -1, 0}}).data(), bits.FromNumbers({{1, -1, -1, -1}}).data()), 0.5);
}

TEST(Space, RoundsNumbers) {
  using namespace std::string_literals;
  EXPECT_EQ(Space(Element::kFloat16, Metric::kL2, 6).FromNumbers({{0, -2, 0.1, 65504, 1e9, 6e-8}}),
            "\0\0\0\xc0\x66\x2e\xff\x7b\0\x7c\1\0"s);
  EXPECT_EQ(Space(Element::kBfloat16, Metric::kL2, 2).FromNumbers({{0.1, -1e300}}), "\xcd\x3d\x80\xff");
  EXPECT_EQ(Space(Element::kInt8, Metric::kL2, 3).FromNumbers({{1.6, 500, -500}}), "\2\x7f\x80");
}

TEST(Space, NeverGivesNan) {
  const Space space(Element::kFloat32, Metric::kCosine, 1);
  const auto point = [&](double number) { return space.ToPoint(space.FromNumbers({&number, 1})); };
  EXPECT_EQ(space.Distance(point(0).data(), point(1).data()), 1);
  EXPECT_EQ(space.Distance(point(NAN).data(), point(1).data()), INFINITY);
}

TEST(Graph, CopiesAreIndependentAndEqualOperationsGiveEqualGraphs) {
  for (const uint32_t m : {2, 8}) {
    Graph graph(kSpace, GraphOptions{m, 20});
    Churn(graph, 1, 1200);
    Graph copy = graph;
    const std::string before = Describe(graph);
    Churn(graph, 2, 300);
    EXPECT_EQ(Describe(copy), before);
    Churn(copy, 2, 300);
    EXPECT_EQ(Describe(copy), Describe(graph));
  }
}

TEST(Graph, RemovalKeepsItConnectedAndReleasesMemory) {
  Graph graph(kSpace, GraphOptions{8, 40});
  Churn(graph, 3, 1500);
  std::mt19937 random(4);
  for (; graph.size() > 0; graph.Remove(random() % graph.size())) {
    if (graph.size() % 50 != 1) continue;
    Describe(graph);
    ASSERT_EQ(Reachable(graph), graph.size());
  }
  EXPECT_EQ(graph.MemoryBytes(), 0u);
  Churn(graph, 5, 50);
  EXPECT_EQ(Reachable(graph), graph.size());
}

TEST(Graph, CopiesOfOneVectorDoNotCutOffOthers) {
  Graph graph(kSpace, GraphOptions{8, 20});
  std::mt19937 random(6);
  const std::string common = Draw(random);
  for (int i = 0; i < 900; ++i) graph.Add(kSpace.ToPoint(i % 3 == 0 ? Draw(random) : common), i);
  EXPECT_EQ(Reachable(graph), graph.size());
}

TEST(Graph, RestoringReplacesInvalidLinks) {
  Graph graph(kSpace, GraphOptions{2, 20});
  std::mt19937 random(7);
  for (const int level : {0, 1, 0}) graph.RestoreNode(kSpace.ToPoint(Draw(random)), level);
  graph.RestoreLinks(0, 0, {{0, 1, 1, 77}});
  graph.RestoreLinks(1, 0, {{0u, 9u}});
  graph.RestoreLinks(1, 1, {{0u, 2u}});
  graph.RestoreLinks(2, 0, {{1u, 8u}});
  graph.FinishRestoring(0);
  Describe(graph);
  EXPECT_EQ(graph.entry(), 1u);
  EXPECT_EQ(Reachable(graph), 3u);
}

TEST(Graph, FindsARangeInAllItsParts) {
  constexpr Slot kNodes = 100;
  Graph graph(kSpace, GraphOptions{4, 10});
  std::mt19937 random(7);
  for (Slot slot = 0; slot < kNodes; ++slot) graph.RestoreNode(kSpace.ToPoint(Draw(random)), 0);
  // The even and the odd nodes form two rings.
  for (Slot slot = 0; slot < kNodes; ++slot)
    graph.RestoreLinks(slot, 0, {{(slot + 2) % kNodes, (slot + kNodes - 2) % kNodes}});
  graph.FinishRestoring(0);
  EXPECT_EQ(graph.Find(kSpace.ToPoint(Draw(random)), {.radius = 1e18, .reach = 1e18}).neighbours.size(), kNodes);
}

TEST(Index, KeepsItsRecallWhenHalfTheVectorsAreReplaced) {
  Index index(kSpace, GraphOptions{8, 40});
  std::mt19937 random(8);
  for (Label label = 0; label < 1500; ++label) Add(index, label, Draw(random));
  EXPECT_GT(Recall(index, {.ef = 30}), 0.97);
  for (Label label = 0; label < 1500; label += 2) {
    EXPECT_TRUE(Remove(index, label));
    Add(index, label, Draw(random));
  }
  EXPECT_GT(Recall(index, {.ef = 30}), 0.97);
  EXPECT_GT(Recall(index, {.ef = 30, .accepts = [](Label label) { return label % 10 == 0; }}), 0.97);

  const std::string query = Draw(random);
  const Matches nearest = index.Nearest(query, 40, {.exact = true});
  EXPECT_EQ(LabelsOf(index.Within(query, nearest.back().distance)), LabelsOf(nearest));
}

// Runs the lookup with a pause at every opportunity. `between` runs in each pause.
size_t CountSteps(Lookup& lookup, const std::function<void()>& between) {
  size_t steps = 1;
  for (; !lookup.Step([] { return true; }); ++steps) between();
  return steps;
}

TEST(Lookup, PausesOftenAndIgnoresLaterChanges) {
  for (const bool exact : {false, true}) {
    Index index(kSpace, GraphOptions{8, 20});
    std::mt19937 random(11);
    for (Label label = 0; label < 600; ++label) Add(index, label % 500, Draw(random));
    const std::string query = Draw(random);
    size_t offered = 0;
    const QueryOptions options{.exact = exact,
                               .accepts = [&](Label label) { return ++offered, label % 2 == 0; },
                               .distances_between_pauses = 20};
    const Matches nearest = index.Nearest(query, 100, options);
    const double radius = nearest.back().distance;
    const Matches within = index.Within(query, radius, options);
    Lookup by_count(index, query, Lookup::Nearest{100}, options),
        by_radius(index, query, Lookup::Within{radius}, options);

    const auto change = [&] {
      EXPECT_LE(std::exchange(offered, 0), 20u + 2 * 8);
      Remove(index, random() % 500);
      Add(index, 1000 + 2 * (random() % 500), query);
    };
    offered = 0;
    EXPECT_GT(CountSteps(by_count, change), 20u);
    EXPECT_EQ(LabelsOf(by_count.matches()), LabelsOf(nearest));
    offered = 0;
    EXPECT_GT(CountSteps(by_radius, change), 20u);
    EXPECT_EQ(LabelsOf(by_radius.matches()), LabelsOf(within));

    Lookup stopped(index, query, Lookup::Nearest{100}, {.exact = exact, .distances_between_pauses = 20});
    for (int step = 0; step < 2; ++step) ASSERT_FALSE(stopped.Step([] { return true; }));
    stopped.Stop();
    CountSteps(stopped, [] {});
    EXPECT_FALSE(stopped.matches().empty());
    EXPECT_LT(stopped.matches().size(), 100u);
  }
}

TEST(Index, LongVectorsKeepTheirBytesAndExactDistances) {
  const Space space(Element::kFloat32, Metric::kCosine, 130);
  ASSERT_TRUE(space.estimates());
  Index index(space, GraphOptions{8, 20});
  std::mt19937 random(10);
  std::vector<double> numbers(space.dimensions());
  std::string vector;
  for (Label label = 0; label < 150; ++label) {
    for (double& number : numbers) number = static_cast<double>(random()) / 1e9 - 2;
    Add(index, label, vector = space.FromNumbers(numbers));
    ASSERT_EQ(space.ToVector(space.ToPoint(vector)), vector);
  }
  const Matches found = index.Nearest(vector, 5, {.ef = 40});
  EXPECT_EQ(found.at(0).label, 149u);
  for (const Match& match : found) EXPECT_EQ(match.distance, index.Distance(vector, match.label));
}

TEST(Index, FlatAgreesWithAModelWhenLabelsHaveSeveralVectors) {
  Index index(kSpace, std::nullopt);
  std::multimap<Label, std::string> model;
  std::mt19937 random(9);
  for (int step = 0; step < 600; ++step) {
    const Label label = random() % 30;
    if (random() % 5 == 0) {
      ASSERT_EQ(Remove(index, label), model.erase(label) > 0);
    } else {
      Add(index, label, model.emplace(label, Draw(random))->second);
    }
    ASSERT_EQ(index.FingerprintsOf(label).size(), model.count(label));

    const std::string query = Draw(random);
    std::set<std::pair<double, Label>> all;
    for (const auto& [owner, vector] : model)
      all.emplace(kSpace.Distance(kSpace.ToPoint(query).data(), kSpace.ToPoint(vector).data()), owner);
    std::vector<Label> expected;
    for (const auto& [distance, owner] : all)
      if (std::ranges::count(expected, owner) == 0) expected.push_back(owner);
    const std::vector<Label> labels = expected;
    ASSERT_EQ(LabelsOf(index.Within(query, INFINITY)), expected);
    expected.resize(std::min<size_t>(expected.size(), 7));
    ASSERT_EQ(LabelsOf(index.Nearest(query, 7)), expected);
    ASSERT_EQ(LabelsOf(index.NearestAmong(query, 7, labels)), expected);
  }
}

// The vector and its fingerprint follow from the label.
void Append(Index& index, Label label) {
  std::mt19937 random(label);
  index.Append(label, Draw(random), (label + 1) * 0x9e3779b97f4a7c15);
}

std::vector<std::string> StoredLinksOf(const Index& index) {
  std::vector<std::string> chunks;
  for (LinkWriter writer(index); !chunks.emplace_back(writer.NextChunk()).empty();) continue;
  return chunks;
}

Index BuildInBatches(size_t threads) {
  Index index(kSpace, GraphOptions{8, 40});
  for (Label label = 0; label < 1000; ++label) Append(index, label);
  while (index.unlinked() > 0) {
    const auto batch = index.BeginBatch(std::min<size_t>(index.unlinked(), 128));
    for (std::jthread& thread : std::vector<std::jthread>(threads))
      thread = std::jthread([&batch] {
        while (batch->Step()) continue;
      });
    EXPECT_TRUE(batch->done());
    index.EndBatch(*batch);
  }
  return index;
}

TEST(Batch, GivesTheSameGoodGraphOnAnyNumberOfThreads) {
  const Index index = BuildInBatches(3);
  EXPECT_GT(Recall(index, {.ef = 30}), 0.97);
  EXPECT_EQ(StoredLinksOf(index), StoredLinksOf(BuildInBatches(1)));
}

TEST(Index, QueriesSeeChangesBeforeTheGraphDoes) {
  Index index = BuildInBatches(1);
  for (Label label = 1000; label < 1200; ++label) Append(index, label);
  for (Label label = 0; label < 1200; label += 3) index.Retire(label);
  for (const bool frees : {false, true}) {
    while (frees && index.retired() > 0) index.FreeOne();
    for (Label label = 900; label < 1200; ++label) {
      std::mt19937 random(label);
      EXPECT_EQ(index.Nearest(Draw(random), 1, {.ef = 60}).at(0).label == label, label % 3 != 0) << label;
    }
  }
  EXPECT_EQ(index.size(), 800u);
}

TEST(StoredLinks, FitTheVectorsThatRemain) {
  const std::vector<std::string> chunks = StoredLinksOf(BuildInBatches(1));
  const auto restore = [](Label first, Label end, std::span<const std::string> stored) {
    Index index(kSpace, GraphOptions{8, 40});
    for (Label label = end; label-- > first;) Append(index, label);
    LinkReader(index, stored).Run().RunToEnd();
    EXPECT_GT(Recall(index, {.ef = 30}), 0.97);
    return index.unlinked();
  };
  EXPECT_EQ(restore(0, 1000, chunks), 0u);
  EXPECT_EQ(restore(200, 1050, chunks), 50u);
  EXPECT_EQ(restore(700, 1000, chunks), 300u);
  std::vector<std::string> damaged = chunks;
  damaged.front().pop_back();
  EXPECT_EQ(restore(0, 1000, damaged), 1000u);
}

}  // namespace
}  // namespace tessera::vectors
