// Streams in RDB values:
//   stream   = nodes:length (first-id:16-bytes-string node:listpack-blob)*
//              entries:length last-id [first-id max-deleted-id entries-added:length] groups:length group* (producers)
//   id       = ms:length sequence:length                [..] from type 19 on
//   group    = name:string last-id [entries-read:length] pending:length (raw-id delivered:int64le count:length)*
//              consumers:length consumer* <released:length raw-id*>                        <..> only in type 27
//   consumer = name:string seen:int64le {active:int64le} pending:length raw-id*     {..} from type 21 on
//   raw-id   = ms:uint64be sequence:uint64be, as in first-id; times are unix ms
//   producers = seconds:length per-producer:length count:length (name:string count:length (message:string id)*)*
//              added:length repeated:length             (..) in types 26 and 27
// Released entries are pending and nobody's (XNACK), in any order. Producers: which messages came lately by XADD with
// IDMP, so that none is added twice.
// A node's listpack holds numbers and texts:
//   node  = entries deleted-entries field-count field-name* 0 entry*
//   entry = flags ms sequence [field-count] ([name] value)* elements     [..] unless flags has kStreamEntrySameFields
// ms and sequence are differences to first-id; `elements` counts those of the entry before it.
#pragma once

#include <cstdint>

namespace tessera::persistence {

inline constexpr int64_t kStreamEntryDeleted = 1;
inline constexpr int64_t kStreamEntrySameFields = 2;

}  // namespace tessera::persistence
