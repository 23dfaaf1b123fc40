// Builds the plan of a query, in steps. The index may change between the steps, if the caller holds a view of it.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include <array>
#include "server/base/slice.h"
#include "server/search/engine/expansion.h"
#include "server/search/engine/plan.h"
#include "server/search/engine/shape_terms.h"

namespace tessera::vectors {
class Lookup;
}

namespace tessera::search {

class Planner {
 public:
  // The planner and its plan refer to both arguments.
  Planner(const Query& query, const Index& index);
  Planner(const Planner&) = delete;
  ~Planner();

  // Returns true when the plan is complete.
  bool Step(const Pause& pause);
  const Plan& plan() const { return plan_; }
  DocId id_limit() const { return id_limit_; }

 private:
  // A part of the query that has to be looked up in the index. Each tag of a list is one, and they share their plan.
  struct Leaf {
    Plan* plan;
    const QueryNode* node;
  };
  struct PatternScan {
    WordPattern pattern;
    TermScan terms;
    std::array<size_t, kEditsMax + 1> found = {};  // the words with at most so many edits
  };

  void Outline(const QueryNode& node, Plan& plan);
  // These return false after a pause.
  bool Bind(const QueryNode& node, Plan& plan, const Pause& pause);
  bool BindPattern(const QueryNode& node, Plan& plan, const Pause& pause);
  bool BindVectorRange(const VectorClause& clause, Plan& plan, const Pause& pause);
  bool BindShape(const QueryNode& node, Plan& plan, const Pause& pause);
  void BindRange(const QueryNode& node, Plan& plan) const;
  void AddTerm(std::optional<TermId> id, const TextFields& fields, Plan& plan, std::string_view text = {}) const;
  void Complete(Plan& plan) const;

  const QueryOptions& options_;
  const Index& index_;
  const DocId id_limit_;
  const uint64_t instant_;
  Plan plan_;
  std::vector<Leaf> leaves_;
  size_t bound_ = 0;  // of the leaves
  // For the leaf that is being bound.
  std::optional<PatternScan> scan_;
  std::optional<ShapeScan> shapes_;
  std::unique_ptr<vectors::Lookup> lookup_;
  uint64_t lookup_instant_ = 0;
};

}  // namespace tessera::search
