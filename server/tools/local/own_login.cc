#include "server/tools/local/own_login.h"

#include <cstdlib>
#include <string>

#include "server/config/text_file.h"
#include "server/config/variable.h"

namespace tessera::tools {
namespace {

std::string VariableText(const std::string& name) {
  const char* value = std::getenv(name.c_str());
  return value != nullptr ? value : "";
}

std::string PasswordInVariable(const std::string& name) {
  const auto file = config::ReadFile(VariableText(name + "_FILE"));
  return file ? std::string(config::SecretIn(*file)) : VariableText(name);
}

}  // namespace

void TakeLoginFromServerVariables(ConnectionOptions& login) {
  if (!login.password.empty() || !login.user.empty()) return;
  login.password = PasswordInVariable("TESSERA_PASSWORD");
  if (!login.password.empty()) login.user = VariableText("TESSERA_USER");
  if (!IsInImage()) return;
  for (const char* name : {"REDIS_PASSWORD", "VALKEY_PASSWORD"})
    if (login.password.empty()) login.password = PasswordInVariable(name);
}

bool IsInImage() { return config::ParseSwitch(VariableText("TESSERA_IN_IMAGE")).value_or(false); }

}  // namespace tessera::tools
