#include "server/status/findings.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/status/rules/rule.h"

namespace tessera::status {
namespace {

std::optional<Finding> ApplyRule(const Rule& rule, const Survey& survey, const Totals& totals) {
  Verdict worst;
  int64_t nodes = 0;
  for (const Member& member : survey.members) {
    if (member.report.activity == nullptr) continue;
    Verdict evidence = rule.find({totals, member, *member.report.activity});
    if (!evidence) continue;
    ++nodes;
    evidence->text = fmt::format("{} {}.", NameOf(member), evidence->text);
    KeepWorse(worst, std::move(*evidence));
  }
  if (!worst) return std::nullopt;
  if (nodes > 1) worst->text += fmt::format(" Likewise {}.", Counted(nodes - 1, "other node"));
  return Finding{rule.kind, worst->text, std::string(worst->remedy), worst->is_problem};
}

}  // namespace

std::vector<Finding> FindCauses(const Survey& survey) {
  std::vector<Finding> findings;
  const Totals totals = Totals::Of(survey);
  for (const std::span<const Rule> rules :
       {ErrorRules(), WaitRules(), SaturationRules(), RepetitionRules(), DataRules()})
    for (const Rule& rule : rules)
      if (std::optional<Finding> finding = ApplyRule(rule, survey, totals)) findings.push_back(std::move(*finding));
  std::ranges::stable_sort(findings, std::greater(), &Finding::is_problem);
  return findings;
}

}  // namespace tessera::status
