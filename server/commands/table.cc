#include "server/commands/table.h"

#include "server/commands/admin/copy_target.h"

namespace tessera {

CommandTable CoreCommands() {
  CommandTable table;
  // clang-format off
  for (auto file : {
           AclCommands(),
           ArrayCommands(),
           ArrayInsertionCommands(),
           ArraySearchCommands(),
           BitfieldCommands(),
           BitmapCommands(),
           BoundedCounterCommands(),
           ClientCommands(),
           ClusterCommands(),
           CommandLogCommands(),
           ConditionalStringCommands(),
           ConfigCommands(),
           ConnectionCommands(),
           CopyTargetCommands(),
           CounterCommands(),
           DebugCommands(),
           DurabilityCommands(),
           ExpiryCommands(),
           FunctionCommands(),
           GeoCommands(),
           GeoSearchCommands(),
           HashCommands(),
           HashExpiryCommands(),
           HashFieldCommands(),
           HashImportCommands(),
           HotKeyCommands(),
           HyperLogLogCommands(),
           IntrospectionCommands(),
           KeyCommands(),
           LatencyCommands(),
           ListCommands(),
           ListEditCommands(),
           ListMoveCommands(),
           MigrateCommands(),
           ObjectCommands(),
           PubsubCommands(),
           ReplicationCommands(),
           ScanCommands(),
           ScriptingCommands(),
           ServerCommands(),
           SetAlgebraCommands(),
           SetExpiryCommands(),
           SetCommands(),
           SortCommands(),
           SortedSetAlgebraCommands(),
           SortedSetCommands(),
           SortedSetMoveCommands(),
           SortedSetPopCommands(),
           SortedSetRangeCommands(),
           StreamAddCommands(),
           StreamClaimCommands(),
           StreamCommands(),
           StreamDeletionCommands(),
           StreamGroupCommands(),
           StreamInfoCommands(),
           StreamProducerCommands(),
           StreamReadCommands(),
           StringCommands(),
           StringPartCommands(),
           TransactionCommands(),
           TransferCommands(),
       }) {
    // clang-format on
    for (const CommandRow& row : file) table.Add(row);
  }
  return table;
}

}  // namespace tessera
