// What the replies of FT.SEARCH, FT.AGGREGATE and FT.HYBRID share.
#pragma once

#include <string_view>

#include "protocol/reply_writer.h"
#include "server/search/engine/aggregate/value.h"

namespace tessera::search {

struct QueryRequest;
struct Query;
struct Schema;

// Replies with an error and returns false if the request cannot have its FORMAT. For the node that the client has
// asked.
bool CheckFormat(protocol::ReplyWriter& reply, const QueryRequest& request, const Schema& schema);
// `given`, or else the warning that the query's run has caused.
std::string_view WarningOf(const Query& query, std::string_view given);

// With `expands`, numbers and JSON values are sent with the types of RESP3.
void ReplyValue(protocol::ReplyWriter& reply, const aggregate::Value& value, bool expands = false);
void ReplyExpanded(protocol::ReplyWriter& reply, std::string_view json);

}  // namespace tessera::search
