#include "server/process/password_files.h"

#include <filesystem>
#include <memory>
#include <ranges>
#include <utility>

#include "server/cluster/cluster_shell.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/config/options.h"
#include "server/config/text_file.h"
#include "server/records/log.h"
#include "server/threads/small_files.h"

namespace tessera {

PasswordFiles::PasswordFiles(Services& services, Texts paths) : services_(services), paths_(std::move(paths)) {
  // Otherwise masterauth would change before the user that it logs in as.
  if (!paths_.contains("requirepass") || !RequirepassApplies(services)) paths_.clear();
  for (const std::string& option : paths_ | std::views::keys) passwords_[option] = services.options.stated().at(option);
}

void PasswordFiles::Check() {
  // CONFIG REWRITE must not copy a password that another node's file has had first. It would override this node's file.
  // Another node's file may have changed first. If CONFIG REWRITE copied that password, it would override this file.
  if (services_.bus != nullptr)
    for (const std::string& option : paths_ | std::views::keys)
      if (const std::string* body = shared::BodyOf(services_.bus->settings().state().entries, shared::kOption, option))
        services_.options.SetDefault(option, *body);
  FileWorker& worker = services_.small_files.passwords;
  if (paths_.empty() || worker.is_busy()) return;
  const auto passwords = std::make_shared<Texts>();
  const auto read = [paths = paths_, passwords](const FileWorker::Progress&) {
    // A pipe can be read only once.
    for (const auto& [option, path] : paths)
      if (std::error_code error; std::filesystem::is_regular_file(path, error))
        (*passwords)[option] = config::SecretIn(config::ReadFile(path).value_or(""));
    return Error();
  };
  // A file that is being written has only a part of the password, so it must be the same twice.
  worker.Run(read, [this, passwords](const Error&) {
    if (std::exchange(seen_, *passwords) == *passwords) Use(*passwords);
  });
}

void PasswordFiles::Use(const Texts& passwords) {
  for (const auto& [option, password] : passwords) {
    if (password.empty() || std::exchange(passwords_[option], password) == password) continue;
    log::Notice("{} has a new password: setting {}", paths_.at(option), option);
    services_.options.SetDefault(option, password);
    const std::string_view pair[] = {option, password};
    if (services_.bus != nullptr) {
      services_.bus->settings().OnPasswordFileChanged(option, password);
    } else if (const Error error = services_.options.Set(pair, {})) {
      log::Warning("Cannot set {}: {}", option, error.text());
    }
  }
}

}  // namespace tessera
