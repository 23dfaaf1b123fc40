// Connects a pipeline to documents at one end and to replies at the other.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "protocol/reply_writer.h"
#include "server/base/resumable.h"
#include "server/search/engine/aggregate/pipeline.h"
#include "server/search/engine/document.h"
#include "server/search/engine/query.h"
#include "server/store/keyspace.h"

namespace tessera::search {

// The result refers to `schema` and `options`.
aggregate::Pipeline::Source PipelineSource(const Schema& schema, const QueryOptions& options, uint64_t seed);

// A large pipeline is freed in the background.
std::shared_ptr<aggregate::Pipeline> NewPipeline(store::Keyspace& keyspace, const aggregate::Steps& steps,
                                                 const aggregate::Pipeline::Source& source);

// Fills the columns that the pipeline takes from the document. `row` has the pipeline's width. The values stay in
// the pipeline's budget. Returns false if the row needs the document, and that was deleted or migrated during the
// query.
bool LoadRow(store::Keyspace& keyspace, const Schema& schema, const aggregate::Pipeline& pipeline, std::string_view key,
             int dialect, aggregate::Row& row);

// Whether LoadRow opens the document.
bool NeedsDocuments(const aggregate::Pipeline& pipeline);

// As a map of names and values.
void ReplyRow(protocol::ReplyWriter& reply, const aggregate::Pipeline& pipeline, const aggregate::Row& row);

// Takes the first `count` rows of the output, and sends them as FT.AGGREGATE does.
Resumable ReplyRows(protocol::ReplyWriter& reply, aggregate::Pipeline& pipeline, size_t count, uint64_t total,
                    std::string_view warning);

// Compiles the FILTER of FT.CREATE. A document for which the expression fails is not indexed.
using IndexFilter = std::function<bool(std::string_view key, const Document& document, ByteBudget& budget)>;
std::string CompileIndexFilter(const Schema& schema, IndexFilter& filter);

}  // namespace tessera::search
