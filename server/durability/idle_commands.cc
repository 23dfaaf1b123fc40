#include "server/durability/idle_commands.h"

#include "server/store/compressed_values.h"
#include "server/store/hash_object.h"
#include "server/store/set_object.h"

namespace tessera {

std::vector<std::string_view> WithoutRenewed(std::span<const std::string_view> command, const store::Database& db,
                                             int64_t logged_ms) {
  const std::string_view name = command[0];
  // Each command is judged by the data before it, so none may wait in a transaction.
  if (name == "MULTI" || name == "EXEC") return {};
  const bool removes_key = (name == "DEL" || name == "UNLINK") && command.size() == 2;
  const bool removes_elements = (name == "HDEL" || name == "SREM") && command.size() > 2;
  std::vector<std::string_view> kept(std::from_range, command);
  if (!removes_key && !removes_elements) return kept;

  const auto is_renewed = [logged_ms](int64_t expiry_ms) {
    return expiry_ms == store::kNoExpiry || expiry_ms >= logged_ms;
  };
  const store::EntryRef entry = db.Peek(command[1]);
  if (!entry) return {};
  if (removes_key) return !entry.has_expiry() || is_renewed(entry.expiry_ms()) ? decltype(kept)() : kept;

  const bool is_hash = name == "HDEL";
  if (entry.type() != (is_hash ? store::Type::kHash : store::Type::kSet)) return {};
  if (!store::ReadFromDisk(entry).empty()) return kept;  // the command reports the failure
  const store::Object* value = entry.object();
  kept.resize(2);
  for (const std::string_view element : command.subspan(2)) {
    const int64_t expiry_ms = is_hash ? static_cast<const store::Hash*>(value)->ExpiryOf(element)
                                      : static_cast<const store::Set*>(value)->ExpiryOf(element);
    if (!is_renewed(expiry_ms)) kept.push_back(element);
  }
  if (kept.size() == 2) kept.clear();
  return kept;
}

}  // namespace tessera
