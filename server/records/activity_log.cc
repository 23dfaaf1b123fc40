#include "server/records/activity_log.h"

#include <algorithm>
#include <map>

#include "server/base/clock.h"

namespace tessera {

void ActivityLog::AddEvent(std::string text) { AddEvent(std::move(text), UnixUs() / 1'000'000); }

void ActivityLog::AddEvent(std::string text, int64_t unix_s) {
  constexpr size_t kEventsMax = 50, kTextBytesMax = 200;
  constexpr int64_t kRepetitionS = 60;
  text.resize(std::min(text.size(), kTextBytesMax));
  for (auto event = events_.rbegin(); event != events_.rend() && unix_s - event->unix_s <= kRepetitionS; ++event) {
    if (event->text != text) continue;
    *event = {unix_s, event->count + 1, std::move(text)};
    std::rotate(events_.rbegin(), event, event + 1);
    return;
  }
  // Regular events, such as saves, must not push the rare ones out.
  const auto repetitions = [this](const Event& event) { return std::ranges::count(events_, event.text, &Event::text); };
  if (events_.size() == kEventsMax) events_.erase(std::ranges::max_element(events_, {}, repetitions));
  events_.push_back({unix_s, 1, std::move(text)});
}

void ActivityLog::AddRepetition(RepeatedEvent kind, std::string_view subject) {
  AddRepetition(kind, subject, UnixUs() / 1'000'000);
}

void ActivityLog::AddRepetition(RepeatedEvent kind, std::string_view subject, int64_t unix_s) {
  constexpr int64_t kOfOneKindMax = 100;
  constexpr size_t kSubjectBytesMax = 100;
  if (std::ranges::count(repeatables_, kind, &Repeatable::kind) == kOfOneKindMax)
    repeatables_.erase(std::ranges::find(repeatables_, kind, &Repeatable::kind));
  repeatables_.push_back({kind, std::string(subject.substr(0, kSubjectBytesMax)), unix_s});
}

ActivityLog::Repeats ActivityLog::MostRepeats(RepeatedEvent kind, int64_t unix_s) const {
  std::map<std::string_view, int64_t> counts;
  Repeats most;
  for (const Repeatable& event : repeatables_) {
    if (event.kind != kind || std::abs(unix_s - event.unix_s) > kRepetitionWindowS) continue;
    if (const int64_t count = ++counts[event.subject]; count > most.count) most = {count, event.subject};
  }
  return most;
}

void ActivityLog::AddStall(int64_t duration_us, int64_t cpu_us, const CommandRow* command) {
  constexpr size_t kStallsMax = 50;
  if (stalls_.size() == kStallsMax) stalls_.erase(stalls_.begin());
  stalls_.push_back(
      {UnixUs() / 1'000'000, duration_us, std::min(cpu_us, duration_us), command, MonotonicUs() - duration_us / 2});
}

void ActivityLog::AddEnclosingStall(int64_t duration_us, int64_t cpu_us, const CommandRow* command) {
  const int64_t began_us = MonotonicUs() - duration_us;
  const auto is_part = [began_us](const Stall& stall) { return stall.middle_mono_us > began_us; };
  int64_t parts_us = 0;
  for (const Stall& stall : stalls_)
    if (is_part(stall)) parts_us += stall.duration_us;
  if (2 * parts_us >= duration_us) return;
  std::erase_if(stalls_, is_part);
  AddStall(duration_us, cpu_us, command);
}

void ActivityLog::Reset() {
  sampler.Clear();
  errors = {};
  repeated_redirections = {};
  waits = {};
  requests = idle_timeouts = killed_clients = broken_connections = failed_accepts = unread_trimmed_entries = {};
  forwarded_requests = counted_forwarded_requests = 0;
  main_thread = {};
  last_flush = {};
  repeatables_.clear();
  script_prefix = {};
  history.steps.clear();
  totals = {};
  totals[LastHour::kCoveredMs] = MonotonicUs() / 1000;
  requests_at_reset_ = sampler.commands();
  older_mark = newer_mark = {MonotonicUs()};
  stalls_.clear();
}

}  // namespace tessera
