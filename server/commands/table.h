// The commands there are: one span of rows per file.
#pragma once

#include <span>

#include "server/rows/command.h"
#include "server/rows/command_table.h"

namespace tessera {

// server/all_types.h adds the commands of the other data types.
CommandTable CoreCommands();

std::span<const CommandRow> ArrayCommands();
std::span<const CommandRow> ArrayInsertionCommands();  // ARINSERT, ARRING ...
std::span<const CommandRow> ArraySearchCommands();     // ARGREP, AROP
std::span<const CommandRow> StringCommands();
std::span<const CommandRow> StringPartCommands();         // APPEND, SETRANGE, LCS ...
std::span<const CommandRow> ConditionalStringCommands();  // MSETEX, DELEX ...
std::span<const CommandRow> CounterCommands();            // INCR ...
std::span<const CommandRow> BoundedCounterCommands();     // INCREX
std::span<const CommandRow> HashCommands();
std::span<const CommandRow> HashExpiryCommands();  // HEXPIRE ...
std::span<const CommandRow> HashFieldCommands();   // HSETEX, HGETEX, HGETDEL
std::span<const CommandRow> HashImportCommands();  // HIMPORT
std::span<const CommandRow> BitmapCommands();
std::span<const CommandRow> BitfieldCommands();
std::span<const CommandRow> HyperLogLogCommands();
std::span<const CommandRow> KeyCommands();
std::span<const CommandRow> SetAlgebraCommands();  // SINTER, SUNION, SDIFF ...
std::span<const CommandRow> SetExpiryCommands();   // SEXPIRE, SADDEX ...
std::span<const CommandRow> SetCommands();
std::span<const CommandRow> SortCommands();
std::span<const CommandRow> ScanCommands();    // KEYS, SCAN, RANDOMKEY, DBSIZE
std::span<const CommandRow> ObjectCommands();  // OBJECT, MEMORY
std::span<const CommandRow> ExpiryCommands();
std::span<const CommandRow> TransferCommands();  // DUMP, RESTORE
std::span<const CommandRow> ListCommands();
std::span<const CommandRow> ListEditCommands();  // LSET, LTRIM, LREM, LINSERT
std::span<const CommandRow> ListMoveCommands();  // LMOVE, LMPOP ... and all that waits for lists
std::span<const CommandRow> StreamCommands();
std::span<const CommandRow> StreamAddCommands();       // XADD, XTRIM
std::span<const CommandRow> StreamDeletionCommands();  // XDEL, XDELEX, XACKDEL
std::span<const CommandRow> StreamReadCommands();      // XREAD, XREADGROUP
std::span<const CommandRow> StreamGroupCommands();     // XGROUP, XACK, XPENDING
std::span<const CommandRow> StreamClaimCommands();     // XCLAIM, XAUTOCLAIM
std::span<const CommandRow> StreamInfoCommands();      // XINFO
std::span<const CommandRow> StreamProducerCommands();  // XCFGSET, XIDMPRECORD
std::span<const CommandRow> MigrateCommands();
std::span<const CommandRow> FunctionCommands();
std::span<const CommandRow> ScriptingCommands();
std::span<const CommandRow> TransactionCommands();
std::span<const CommandRow> ConnectionCommands();
std::span<const CommandRow> ClientCommands();
std::span<const CommandRow> IntrospectionCommands();  // COMMAND
std::span<const CommandRow> ConfigCommands();
std::span<const CommandRow> ServerCommands();      // TIME, INFO ...
std::span<const CommandRow> CommandLogCommands();  // SLOWLOG, COMMANDLOG
std::span<const CommandRow> HotKeyCommands();
std::span<const CommandRow> LatencyCommands();
std::span<const CommandRow> AclCommands();
std::span<const CommandRow> DebugCommands();
std::span<const CommandRow> DurabilityCommands();
std::span<const CommandRow> ReplicationCommands();
std::span<const CommandRow> ClusterCommands();
std::span<const CommandRow> PubsubCommands();
std::span<const CommandRow> GeoCommands();
std::span<const CommandRow> GeoSearchCommands();  // GEOSEARCH, GEORADIUS ...
std::span<const CommandRow> SortedSetCommands();
std::span<const CommandRow> SortedSetAlgebraCommands();  // ZUNION ...
std::span<const CommandRow> SortedSetMoveCommands();     // ZMOVE ...
std::span<const CommandRow> SortedSetPopCommands();      // ZPOPMIN, BZMPOP ...
std::span<const CommandRow> SortedSetRangeCommands();    // ZRANGE ...

}  // namespace tessera
