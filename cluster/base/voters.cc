#include "cluster/base/voters.h"

#include <fmt/format.h>

#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

std::string ListText(const VoterList& list) {
  std::string text;
  for (const NodeId& id : list) text += (text.empty() ? "" : ",") + id.str();
  return text;
}

bool ParseList(std::string_view text, VoterList& list) {
  for (const std::string_view id : Split(text, ',', true)) {
    if (!NodeId::IsValid(id) || (!list.empty() && NodeId(id) <= list.back())) return false;
    list.emplace_back(id);
  }
  return true;
}

std::string BallotText(const Ballot& ballot) { return fmt::format("{}.{}", ballot.round, ballot.proposer.view()); }

bool ParseBallot(std::string_view text, Ballot& ballot) {
  const auto parts = Split(text, '.', false);
  if (parts.size() != 2 || !ParseNumber(parts[0], ballot.round)) return false;
  if (ballot.round == 0) return parts[1].empty();
  if (!NodeId::IsValid(parts[1])) return false;
  ballot.proposer = NodeId(parts[1]);
  return true;
}

}  // namespace

std::string Voters::Text() const {
  return fmt::format("{}:{}:{}{}", version, names, ListText(list), next ? ">" + ListText(*next) : "");
}

std::optional<Voters> Voters::Parse(std::string_view text) {
  const auto parts = Split(text, ':', false);
  Voters voters;
  if (parts.size() != 3 || !ParseNumber(parts[0], voters.version) || !ParseNumber(parts[1], voters.names))
    return std::nullopt;
  const auto lists = Split(parts[2], '>', false);
  if (lists.size() > 2 || !ParseList(lists[0], voters.list)) return std::nullopt;
  if (lists.size() == 2 && !ParseList(lists[1], voters.next.emplace())) return std::nullopt;
  return voters;
}

std::string AgreementState::Text() const {
  return fmt::format("{}/{}/{}/{}/{}", BallotText(promised), BallotText(accepted_in), accepted.Text(),
                     BallotText(ballot), proposal ? proposal->Text() : "");
}

std::optional<AgreementState> AgreementState::Parse(std::string_view text) {
  const auto parts = Split(text, '/', false);
  AgreementState state;
  if (parts.size() != 5 || !ParseBallot(parts[0], state.promised) || !ParseBallot(parts[1], state.accepted_in) ||
      !ParseBallot(parts[3], state.ballot))
    return std::nullopt;
  const std::optional<Voters> accepted = Voters::Parse(parts[2]);
  state.proposal = Voters::Parse(parts[4]);
  if (!accepted || (!state.proposal && !parts[4].empty())) return std::nullopt;
  state.accepted = *accepted;
  return state;
}

}  // namespace tessera::cluster
