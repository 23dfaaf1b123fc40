#include "server/search/error_codes.h"

#include "server/base/version.h"
#include "server/config/config.h"

namespace tessera::search {
namespace {

struct CodedMessage {
  std::string_view code, start, end = {};
};

constexpr CodedMessage kCodedMessages[] = {
    {"SEARCH_ALIAS_CONFLICT", "Alias conflicts"},
    {"SEARCH_ARG_UNRECOGNIZED", "Unknown argument"},
    {"SEARCH_DOCUMENT_EXISTS", "Document already exists"},
    {"SEARCH_DOC_NOT_FOUND", "Document does not exist"},
    {"SEARCH_EXPR", "Unknown function name"},
    {"SEARCH_EXPR", "Unknown symbol"},
    {"SEARCH_FIELD_DUP", "Property `", "specified more than once"},
    {"SEARCH_FIELD_MISSING_REQ", "'ismissing' requires"},
    {"SEARCH_INDEX_EXISTS", "Index already exists"},
    {"SEARCH_INDEX_EXISTS", "Alias already exists"},
    {"SEARCH_LIMIT_OVER", "Aggregate GROUPBY exceeded"},
    {"SEARCH_LIMIT_OVER", "LIMIT exceeds"},
    {"SEARCH_LIMIT_OVER", "OFFSET exceeds"},
    {"SEARCH_LIMIT_OVER", "Schema is limited"},
    {"SEARCH_OPTION_INVALID", "Invalid attribute"},
    {"SEARCH_PARAM_DUP", "Duplicate parameter"},
    {"SEARCH_PARAM_NOT_FOUND", "No such parameter"},
    {"SEARCH_PARSE_ARGS", "Bad arguments for"},
    {"SEARCH_PARSE_ARGS", "DIALECT requires"},
    {"SEARCH_PARSE_ARGS", "Fields arguments are missing"},
    {"SEARCH_PARSE_ARGS", "Invalid field type"},
    {"SEARCH_PARSE_ARGS", "Need an argument for"},
    {"SEARCH_PARSE_ARGS", "No schema found"},
    {"SEARCH_PROP_NOT_FOUND", "Property `", "in pipeline"},
    {"SEARCH_PROP_NOT_FOUND", "Property `", "nor in schema"},
    {"SEARCH_PROP_NOT_FOUND", "Property `", "is not in schema"},
    {"SEARCH_QUERY_BAD", "Duplicate field in schema"},
    {"SEARCH_REDUCER_NOT_FOUND", "No such reducer"},
    {"SEARCH_SYNTAX", "Syntax error"},
    {"SEARCH_SYNTAX", "Unknown field"},
    {"SEARCH_SYNTAX", "Use `INDEXEMPTY`"},
    {"SEARCH_TIMEOUT", "Timeout limit was reached"},
    {"SEARCH_VALUE_NOT_FOUND", "Could not find the value for a parameter"},
    {"SEARCH_VECTOR_NOT_ALLOWED", "Vector expressions are not allowed"},
};

}  // namespace

std::string WithErrorCode(const config::Config& config, std::string_view message) {
  if (IsVersionAtLeast(config.redis_version, 8, 8))
    for (const auto& [code, start, end] : kCodedMessages)
      if (message.starts_with(start) && message.ends_with(end)) return std::string(code).append(" ").append(message);
  return std::string(message);
}

}  // namespace tessera::search
