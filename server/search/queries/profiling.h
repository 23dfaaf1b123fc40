// The start and the reply of FT.PROFILE, for all three kinds of queries. engine/profile.h has the measurements.
#pragma once

#include <cstdint>
#include <vector>

#include "protocol/reply_writer.h"
#include "server/search/engine/profile.h"
#include "server/search/queries/local_query.h"

namespace tessera::search {

enum class Profiling : uint8_t { kNone, kFull, kLimited };

// Gives a parsed request its profile, unless `profiling` is kNone. `start_us` is the time before parsing.
// A timeout then gives the results so far, because the profile of a slow query is the most useful one.
void StartProfile(const config::Config& config, Profiling profiling, int64_t start_us, const Index& index,
                  QueryRequest& request);

// The reply is BeginProfile, then the results, then EndProfile. `merge` is missing if no node has merged results.
void BeginProfile(protocol::ReplyWriter& reply);
void EndProfile(protocol::ReplyWriter& reply, const std::vector<aggregate::Value>& shards,
                const aggregate::Value& merge = {});

}  // namespace tessera::search
