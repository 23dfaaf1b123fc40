/* Two scripts that find their slots as they run (cluster/transactions/participant.h), for the Spin model checker.
 *
 * Slots 0 and 1 are on one shard, and slot 2 is on another. Each script waits for its first slot, and only tries the others, in any
 * order. A shard may drop a script's locks at any time. The commit is one step here, as transaction.pml shows.
 *
 * The properties: a script commits only if all that it has read is still current, and the two never wait for each other.
 * -DWITHOUT_<RULE> removes one rule. models_test.py expects a violation for each. */
#define FREE 2
#define SHARD(slot) (slot / 2)
#define HAS_LOCK(shard) (shard == 0 && (holder[0] == _pid || holder[1] == _pid) || shard == 1 && holder[2] == _pid)
#define UNLOCK(slot) holder[slot] = (holder[slot] == _pid -> FREE : holder[slot])
#define UNLOCK_ALL UNLOCK(0); UNLOCK(1); UNLOCK(2)
#define WRITE(slot) assert(!used[slot] || seen[slot] == value[slot]); value[slot] = value[slot] + used[slot]
#define HAS_KEPT(shard) (!visited[shard] || HAS_LOCK(shard))

#ifdef WITHOUT_EXTENDING_ONLY_A_HELD_LOCK
#define MAY_EXTEND(shard) true
#else
#define MAY_EXTEND(shard) HAS_KEPT(shard)
#endif
#ifdef WITHOUT_CONFIRMING_THE_LOCKS
#define MAY_COMMIT true
#else
#define MAY_COMMIT (HAS_KEPT(0) && HAS_KEPT(1))
#endif
#ifdef WITHOUT_GIVING_UP_ON_A_LOCKED_SLOT
#define MAY_WAIT true
#else
#define MAY_WAIT (!visited[0] && !visited[1])
#endif

byte holder[3] = FREE, value[3];
bit waiting[2];

#define USE(slot) \
  :: d_step { !used[slot] && holder[slot] == FREE && MAY_EXTEND(SHARD(slot)) -> \
              holder[slot] = _pid; used[slot] = 1; visited[SHARD(slot)] = 1; seen[slot] = value[slot] } \
  :: atomic { !used[slot] && holder[slot] != FREE && MAY_WAIT -> assert(!waiting[1 - _pid]); waiting[_pid] = 1 }; \
     atomic { holder[slot] == FREE -> waiting[_pid] = 0 }

active [2] proctype Script() {
  bit used[3], visited[2];
  byte seen[3];
  do
  USE(0)
  USE(1)
  USE(2)
  :: d_step { UNLOCK(0); UNLOCK(1) }
  :: UNLOCK(2)
  :: d_step { MAY_COMMIT -> WRITE(0); WRITE(1); WRITE(2) }; skip; break
  :: break /* it starts again, as a new transaction */
  od;
  atomic { UNLOCK_ALL }
}
