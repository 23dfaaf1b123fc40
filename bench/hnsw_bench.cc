// Compares the HNSW index with hnswlib on clustered vectors, by CPU time on one core: the build, queries at a recall of
// 0.95, and the recall after half the vectors were replaced.
//
//     bench_hnsw [VECTORS [DIMENSIONS]]
//
// hnswlib chooses its kernels when it is compiled, so this program is built for the processor of the build machine.
#include <hnswlib/hnswlib.h>

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <functional>
#include <random>
#include <vector>

#include "server/vectors/index.h"

namespace {

using namespace tessera::vectors;
using Vector = std::vector<float>;
using Query = std::function<std::vector<Label>(const Vector&, size_t ef)>;

constexpr size_t kNearest = 10, kQueries = 300;
constexpr GraphOptions kOptions = {.m = 16, .ef_construction = 200};

double CpuSeconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }
std::string_view BytesOf(const Vector& vector) {
  return {reinterpret_cast<const char*>(vector.data()), vector.size() * sizeof(float)};
}

// Like text embeddings, the vectors have length 1 and vary in far fewer directions than they have dimensions.
class Clusters {
 public:
  explicit Clusters(size_t dimensions) : basis_(kDirections, Vector(dimensions)), centres_(100, Vector(kDirections)) {
    for (auto* matrix : {&basis_, &centres_})
      for (Vector& row : *matrix) std::ranges::generate(row, [this] { return normal_(random_); });
  }

  Vector Draw() {
    const Vector& centre = centres_[random_() % centres_.size()];
    Vector vector(basis_[0].size());
    for (size_t direction = 0; direction < kDirections; ++direction) {
      const float weight = centre[direction] + 1.5F * normal_(random_);
      for (size_t i = 0; i < vector.size(); ++i) vector[i] += weight * basis_[direction][i];
    }
    float square = 0;
    for (const float value : vector) square += value * value;
    for (float& value : vector) value /= std::sqrt(square);
    return vector;
  }

 private:
  static constexpr size_t kDirections = 64;
  std::mt19937 random_{1};
  std::normal_distribution<float> normal_;
  std::vector<Vector> basis_, centres_;
};

struct Workload {
  std::vector<Vector> queries;
  std::vector<std::vector<Label>> truth;

  double Recall(const Query& query, size_t ef) const {
    double found = 0;
    for (size_t i = 0; i < queries.size(); ++i)
      for (const Label label : query(queries[i], ef)) found += static_cast<double>(std::ranges::count(truth[i], label));
    return found / static_cast<double>(queries.size() * kNearest);
  }

  size_t SmallestEf(const Query& query) const {
    size_t low = kNearest, high = kNearest;
    for (; high < 2048 && Recall(query, high) < 0.95; high *= 2) low = high + 1;
    while (low < high) {
      const size_t middle = (low + high) / 2;
      if (Recall(query, middle) < 0.95)
        low = middle + 1;
      else
        high = middle;
    }
    return high;
  }
};

}  // namespace

int main(int argc, char** argv) {
  const size_t count = argc > 1 ? std::stoul(argv[1]) : 100'000, dimensions = argc > 2 ? std::stoul(argv[2]) : 768;
  Clusters clusters(dimensions);
  Index index(Space(Element::kFloat32, Metric::kCosine, dimensions), kOptions);
  hnswlib::InnerProductSpace their_space(dimensions);
  hnswlib::HierarchicalNSW<float> theirs(&their_space, count, kOptions.m, kOptions.ef_construction);

  // The two take turns, so that other load on the machine affects both alike.
  double build_s[2] = {};
  for (size_t first = 0; first < count; first += 1000) {
    std::vector<Vector> batch(std::min<size_t>(1000, count - first));
    std::ranges::generate(batch, [&] { return clusters.Draw(); });
    const double start = CpuSeconds();
    for (size_t i = 0; i < batch.size(); ++i) index.Append(first + i, BytesOf(batch[i]), 0);
    index.Settle();
    const double middle = CpuSeconds();
    for (size_t i = 0; i < batch.size(); ++i) theirs.addPoint(batch[i].data(), first + i);
    build_s[0] += middle - start;
    build_s[1] += CpuSeconds() - middle;
  }

  const Query queries[2] = {
      [&](const Vector& vector, size_t ef) {
        std::vector<Label> labels;
        for (const Match& match : index.Nearest(BytesOf(vector), kNearest, {.ef = ef, .exact = ef == 0}))
          labels.push_back(match.label);
        return labels;
      },
      [&](const Vector& vector, size_t ef) {
        std::vector<Label> labels;
        theirs.setEf(ef);
        for (auto found = theirs.searchKnn(vector.data(), kNearest); !found.empty(); found.pop())
          labels.push_back(found.top().second);
        return labels;
      }};
  Workload workload;
  for (size_t i = 0; i < kQueries; ++i) workload.queries.push_back(clusters.Draw());
  const auto find_truth = [&] {
    workload.truth.clear();
    for (const Vector& vector : workload.queries) workload.truth.push_back(queries[0](vector, 0));
  };
  find_truth();

  constexpr int kRounds = 8;
  const size_t ef[2] = {workload.SmallestEf(queries[0]), workload.SmallestEf(queries[1])};
  double query_s[2] = {}, recall[2] = {};
  for (int round = 0; round < 2 * kRounds; ++round) {
    const double start = CpuSeconds();
    recall[round % 2] = workload.Recall(queries[round % 2], ef[round % 2]);
    query_s[round % 2] += CpuSeconds() - start;
  }
  for (const int side : {0, 1})
    std::printf("%-8s build %.1f s, ef %zu, recall %.3f, %.0f queries/s\n", side == 0 ? "Tessera" : "hnswlib",
                build_s[side], ef[side], recall[side], kRounds * kQueries / query_s[side]);

  const double start = CpuSeconds();
  for (Label label = 0; label < count; label += 2) index.Retire(label);
  index.Settle();
  const double removal_s = CpuSeconds() - start;
  for (Label label = 0; label < count; label += 2) index.Append(label, BytesOf(clusters.Draw()), 0);
  index.Settle();
  find_truth();
  std::printf("Tessera after replacing half: removal %.1f s, recall %.3f at ef %zu, %zu bytes per vector\n", removal_s,
              workload.Recall(queries[0], ef[0]), ef[0], index.MemoryBytes() / count);
}
