#include "server/tools/top.h"

#include <fmt/format.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <climits>
#include <csignal>
#include <thread>

#include "cluster/base/text.h"
#include "server/status/insights.h"
#include "server/status/overview.h"
#include "server/tools/cli/shared_options.h"
#include "server/tools/status.h"

namespace tessera::tools {
namespace {

constexpr size_t kTopRows = 10;

std::vector<status::Table> TopTables(const status::Survey& survey, size_t rows) {
  std::vector<status::Table> tables = status::LoadTables(survey, rows);
  tables.push_back(status::TimelineOf(survey, rows));
  return tables;
}

std::string TopText(const status::Survey& survey, const status::Overview& overview, size_t rows) {
  std::string text = status::RenderSummary(overview);
  for (const status::Table& table : TopTables(survey, rows)) text += table.Text();
  return text;
}

// The tables get fewer rows until they fit, and then the last ones are left out. The terminal cuts long lines, because
// wrapping is off meanwhile.
std::string TopScreen(const status::Survey& survey, const status::Overview& overview) {
  constexpr size_t kRowsMin = 2, kUsualHeight = 24;
  winsize size{};
  const size_t height = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0 ? size.ws_row : kUsualHeight;
  const auto fits = [height](const std::string& text) {
    return static_cast<size_t>(std::ranges::count(text, '\n')) < height;
  };
  std::string text = TopText(survey, overview, kTopRows);
  for (size_t rows = kTopRows - 1; rows > kRowsMin && !fits(text); --rows) text = TopText(survey, overview, rows);
  if (!fits(text)) {
    text = status::RenderSummary(overview);
    for (const status::Table& table : TopTables(survey, kRowsMin))
      if (!table.rows.empty() && fits(text + table.Text().substr(1))) text += table.Text().substr(1);
  }
  const std::vector<std::string_view> lines = cluster::Split(text, '\n', /*skip_empty=*/false);
  std::string screen = "\033[?7l\033[H";
  for (size_t i = 0; i < std::min(lines.size(), height - 1); ++i) screen += fmt::format("{}\033[K\n", lines[i]);
  return screen + "q quits. --once prints all tables.\033[J\033[?7h\r";
}

// Returns whether the user has typed q. Signals wait until the terminal has its settings back.
bool WaitUnlessQuit(int64_t seconds) {
  constexpr int kStepMs = 100;
  sigset_t signals, former_signals;
  sigfillset(&signals);
  for (int64_t waited_ms = 0; waited_ms < seconds * 1000; waited_ms += kStepMs) {
    termios usual{};
    if (tcgetpgrp(STDIN_FILENO) != getpgrp() || tcgetattr(STDIN_FILENO, &usual) != 0) {
      std::this_thread::sleep_for(std::chrono::milliseconds(kStepMs));
      continue;
    }
    termios by_key = usual;
    by_key.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
    by_key.c_cc[VMIN] = 0;
    by_key.c_cc[VTIME] = kStepMs / 100;
    pthread_sigmask(SIG_BLOCK, &signals, &former_signals);
    tcsetattr(STDIN_FILENO, TCSANOW, &by_key);
    char key = 0;
    const bool quits = read(STDIN_FILENO, &key, 1) == 1 && (key == 'q' || key == 'Q');
    tcsetattr(STDIN_FILENO, TCSANOW, &usual);
    pthread_sigmask(SIG_SETMASK, &former_signals, nullptr);
    if (quits) return true;
  }
  return false;
}

Exit RunTop(Arguments& arguments, Report& report) {
  Connector connector;
  Address address;
  if (Exit exit = FindDataPort(arguments, connector, address); exit.code != 0) return exit;
  const bool is_live = isatty(STDOUT_FILENO) != 0 && !arguments.json && !arguments.once;
  for (bool is_first = true;; is_first = false) {
    Connection first(connector, address);
    status::Survey survey;
    if (const Reply reply = TakeSurvey(connector, first, survey); reply.IsError()) {
      if (is_first) return {kExitUnreachable, first.Describe(reply)};
      report.Text(fmt::format("\033[H\033[J{}\n", first.Describe(reply)));
    } else if (is_first && std::ranges::none_of(survey.members, [](const status::Member& member) {
                 return member.report.activity != nullptr;
               })) {
      return Error("no node reports its activity. It needs a current Tessera");
    } else if (is_live) {
      report.Text(TopScreen(survey, status::Assess(survey)));
    } else {
      report.Text(TopText(survey, status::Assess(survey), kTopRows));
      for (const status::Table& table : TopTables(survey, kTopRows)) report.Set(table.field, table.AsJson());
      return {};
    }
    if (WaitUnlessQuit(arguments.interval_s)) break;
  }
  report.Text("\033[K");
  return {};
}

OptionList TopOptions(Arguments& arguments) {
  arguments.node.connection.timeout_s = kStatusTimeoutS;
  const OptionList own = {
      SecondsOption("--interval", arguments.interval_s, "The time between updates (default 2s). q or Ctrl-C ends them"),
      FlagOption("--once", arguments.once, "Print all tables once, as without a terminal"), JsonOption(arguments)};
  return Joined({own, NodeOptions(arguments)});
}

}  // namespace

const CommandDefinition kTopCommand = {.name = "top",
                                       .heading = kInspectionHeading,
                                       .operands = "[URL]",
                                       .summary = "Show the slow commands, hot keys and busy clients, live",
                                       .examples =
                                           "tessera-cluster top -h db -p 6379\n"
                                           "tessera-cluster top db:6379 --json | jq .hot_keys\n",
                                       .options = TopOptions,
                                       .run = RunTop};

}  // namespace tessera::tools
