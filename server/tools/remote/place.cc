#include "server/tools/remote/place.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <filesystem>

#include "cluster/base/text.h"
#include "server/tools/child_process.h"
#include "server/tools/cli/definition.h"
#include "server/tools/progress.h"
#include "server/tools/secrets.h"

namespace tessera::tools {
namespace {

constexpr std::string_view kS3Scheme = "s3://", kRclonePrefix = "rclone:";
constexpr const char* kPlaceForms = "name a directory, s3://BUCKET/PATH or rclone:REMOTE:PATH";

bool HasVariable(const char* name) {
  const char* value = std::getenv(name);
  return value != nullptr && *value != '\0';
}

// rclone reads Amazon's variables for the credentials, but not those for the endpoint and the region.
std::string S3PathOf(std::string_view bucket_and_path) {
  // A mistyped name must not create a bucket.
  std::string remote = ":s3,env_auth=true,no_check_bucket=true";
  const auto add_first = [&remote](std::string_view parameter, std::initializer_list<const char*> variables) {
    const auto* variable = std::ranges::find_if(variables, HasVariable);
    if (variable != variables.end()) remote += fmt::format(",{}='{}'", parameter, std::getenv(*variable));
    return variable != variables.end();
  };
  add_first("region", {"RCLONE_S3_REGION", "AWS_REGION", "AWS_DEFAULT_REGION"});
  const bool has_endpoint = add_first("endpoint", {"RCLONE_S3_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"});
  if (!HasVariable("RCLONE_S3_PROVIDER")) remote += has_endpoint ? ",provider=Other" : ",provider=AWS";
  return fmt::format("{}:{}", remote, bucket_and_path);
}

Error CheckRemoteExists(std::string_view name) {
  ProgramOutput remotes;
  if (Error error = RunProgram({"rclone", "listremotes", "--ask-password=false"}, "", remotes)) return error;
  if (remotes.exit_code != 0) return "'rclone listremotes' fails";
  if (std::ranges::count(cluster::Split(remotes.output, '\n', true), fmt::format("{}:", name)) != 0) return {};
  return fmt::format("rclone has no remote '{}'", Shown(name));
}

bool LooksLikeRemote(std::string_view place) { return place.find(':') < place.find('/'); }

// As in "2026-01-31T04:00:00" or "monday-4:00", but not in "b2:10-shop" or "store01:2026".
bool IsFirstColonInTime(std::string_view place) {
  constexpr std::string_view kDecimal = "0123456789";
  const std::string_view before = place.substr(0, place.find(':')), after = place.substr(before.size() + 1);
  const size_t hour_at = before.find_last_not_of(kDecimal) + 1;
  const std::string_view hour = before.substr(hour_at), minute = after.substr(0, after.find_first_not_of(kDecimal));
  if (hour.empty() || minute.size() != 2 || minute > "59") return false;
  if (hour.size() > 1) return hour.substr(hour.size() - 2) <= "24";
  return hour_at == 0 || before[hour_at - 1] == 'T' ||
         std::isalpha(static_cast<unsigned char>(before[hour_at - 1])) == 0;
}

Error ParseNameWithColon(const std::string& place, std::string& rclone_path) {
  std::error_code ignored;
  const std::filesystem::file_status local = std::filesystem::status(place, ignored);
  const bool has_time = IsFirstColonInTime(place);
  if (exists(local) && (has_time || (!is_directory(local) && place.find('/') == place.npos))) return {};
  const Error missing =
      place.starts_with(':') ? Error() : CheckRemoteExists(place.substr(0, place.find_first_of(",:")));
  if (!missing) {
    if (exists(local))
      Progress().Note("Warning: using rclone's remote. For the directory of that name, put ./ in front");
    rclone_path = place;
    return {};
  }
  if (place.find("://") != place.npos) return kPlaceForms;
  if (has_time) return {};
  if (place.find('@') != place.npos)
    return fmt::format("'{}' needs redis:// in front, or ./ if it is a path", Shown(place));
  return missing.text() + ". For a path on this machine, put ./ in front, and for a server redis://";
}

}  // namespace

Error ParsePlace(const std::string& place, std::string& rclone_path) {
  if (place.starts_with(kS3Scheme)) {
    const std::string path = place.substr(kS3Scheme.size());
    const bool has_login = LooksLikeRemote(path) && path.find('@') != path.npos;
    if (has_login || path.find('=', path.find('?')) != path.npos)
      return "s3:// takes only a bucket and a path. Put the keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
    rclone_path = S3PathOf(path);
    return {};
  }
  if (place.starts_with(kRclonePrefix)) {
    rclone_path = place.substr(kRclonePrefix.size());
    // rclone takes a name without a colon for a local path.
    const bool is_absolute = rclone_path.starts_with('/') && !rclone_path.starts_with("//");
    return LooksLikeRemote(rclone_path) || is_absolute || rclone_path.starts_with('.') ? "" : kPlaceForms;
  }
  // The name of one of rclone's backends follows a leading colon. In ":PASSWORD@HOST", a password does.
  if (place.starts_with(':') && place.find('@') < place.find_first_of(",:", 1)) return kPlaceForms;
  if (LooksLikeRemote(place)) return ParseNameWithColon(place, rclone_path);
  return place.empty() || place.find("://") != place.npos || FindPasswordField(place) != place.npos ? kPlaceForms : "";
}

}  // namespace tessera::tools
