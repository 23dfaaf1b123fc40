// The ways in which the replies of several nodes become one. Unless stated otherwise, the first error is the reply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "protocol/output_buffer.h"
#include "protocol/reply_writer.h"
#include "server/rows/across_slots.h"

namespace tessera::proxy {

struct Replies {
  std::span<const std::string_view> argv;  // of the command, if it is not split by keys
  std::span<const std::string_view> all;   // at least one
  protocol::OutputBuffer& out;
  protocol::ReplyWriter& writer;  // to `out`
};
using Merge = void (*)(const Replies& replies);
// Null for kInOrderOfKeys, which needs more than the replies.
Merge MergeFor(Merging merging);

// ---- for writing a merge
bool ReplyIfError(const Replies& replies);
int64_t SumOf(std::span<const std::string_view> integers);
// Empty if there is none.
std::string_view ElementAt(std::string_view aggregate, size_t index);

// ---- the merges
void AllSucceed(const Replies& replies);
void Sum(const Replies& replies);
// Of integers, or of each element of arrays of integers.
void Minimum(const Replies& replies);
void Maximum(const Replies& replies);
// Adds up integers. Otherwise one success is enough, and the longest error is the most specific one.
void SumOrAnySuccess(const Replies& replies);
// FUNCTION STATS: the reply that describes a running function.
void Longest(const Replies& replies);
void JoinTexts(const Replies& replies);
// Of arrays or of maps. The result is null if all are.
void JoinAggregates(const Replies& replies);
// One that is not null, if there is one.
void AnyValue(const Replies& replies);
// Each reply is an array with an element for each of its keys.
void InOrderOfKeys(const Replies& replies, std::span<const uint32_t> reply_of_key);
// DEBUG DIGEST.
void CombineDigests(const Replies& replies);

}  // namespace tessera::proxy
