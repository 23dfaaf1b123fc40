/* One transaction that writes to three shards, and one that reads two of them (cluster/transactions/), for the Spin model checker.
 *
 * Shard 0 is the decider. A message is a flag that stays set, so it may arrive at any later time, or never. That also covers a
 * coordinator that stops. Any lock without a record may be dropped at any time. A failover takes a shard back to the state that
 * its replicas have confirmed, as in_sync.pml shows. There are no clocks.
 *
 * The properties: the write is applied everywhere or nowhere, its client gets a true outcome, and the reader sees all of it or none.
 * tests/transactions checks progress. -DWITHOUT_<RULE> removes one rule. models_test.py expects a violation for each. */
#define NONE 0
#define PREPARED 1
#define DECIDED 2
#define APPLIED 3 /* without a record */
#define YES 1
#define NO 2

byte state[3], replicated[3];
bit requested[3], locked[3], ready[3]; /* `ready`: the coordinator has the reply to LOCK or PREPARE */
bit moved[3];                          /* the anchor belongs to a shard that does not know the transaction */
bit decide_sent, release_sent, answered_yes, answered_no, committed[3];
byte outcome;
byte reads;
bit read_lock, first_read;

#define HAS_RECORD(s) (state[s] == PREPARED || state[s] == DECIDED)
#define IS_APPLIED(s) (state[s] >= DECIDED)

#ifdef WITHOUT_WAITING_FOR_REPLICAS
#define MAY_ANSWER(s) true
#else
#define MAY_ANSWER(s) (state[s] == replicated[s])
#endif
/* A reader waits only for the changes of its keys, not for records. */
#ifdef WITHOUT_WAITING_FOR_READ_KEYS
#define MAY_SHOW(s) true
#else
#define MAY_SHOW(s) (IS_APPLIED(s) == (replicated[s] >= DECIDED))
#endif
#ifdef WITHOUT_LOCKING_THE_DECIDER_FIRST
#define MAY_PREPARE(s) true
#else
#define MAY_PREPARE(s) ready[s - 1]
#endif
#ifdef WITHOUT_DECIDING_UNDER_THE_LOCK
#define MAY_DECIDE !read_lock
#else
#define MAY_DECIDE locked[0]
#endif
#ifdef WITHOUT_UNLOCKING_TO_ABORT
#define MAY_DENY true
#else
#define MAY_DENY !locked[0]
#endif
#ifdef WITHOUT_ASKING_THE_DECIDER
#define MAY_ABORT true
#else
#define MAY_ABORT (release_sent || answered_no)
#endif
#ifdef WITHOUT_KEEPING_THE_DECISION
#define MAY_FORGET committed[1]
#else
#define MAY_FORGET (committed[1] && committed[2])
#endif
#ifdef WITHOUT_PINNING_THE_ANCHOR
#define MAY_MOVE(s) !locked[s]
#else
#define MAY_MOVE(s) (!locked[s] && !HAS_RECORD(s))
#endif
#ifdef WITHOUT_FENCING_A_REPLACED_PRIMARY
#define ASKS_A_STRANGER(s) true
#else
#define ASKS_A_STRANGER(s) moved[s]
#endif
#ifdef WITHOUT_RESTORING_LOCKS
#define RESTORED_LOCK(s) false
#else
#define RESTORED_LOCK(s) (state[s] == PREPARED)
#endif
#ifdef WITHOUT_CONFIRMING_READ_LOCKS
#define READ_IS_VALID true
#else
#define READ_IS_VALID read_lock
#endif
#ifdef WITHOUT_CONFIRMING_AN_ABORT
#define CONFIRMS_ABORT(s) true
#else
#define CONFIRMS_ABORT(s) (state[s] == NONE)
#endif

#define ANY_SHARD(s) \
  :: d_step { locked[s] && MAY_ANSWER(s) -> ready[s] = 1 } \
  :: d_step { state[s] != replicated[s] -> replicated[s] = state[s] } \
  :: d_step { state[s] = replicated[s]; locked[s] = RESTORED_LOCK(s) } /* a failover */ \
  :: d_step { requested[s] && MAY_MOVE(s) && MAY_ANSWER(s) -> moved[s] = 1 }

#define OTHER_SHARD(s) \
  :: d_step { !requested[s] && MAY_PREPARE(s) -> requested[s] = 1; locked[s] = 1; state[s] = PREPARED } \
  :: d_step { state[s] == PREPARED && answered_yes -> state[s] = APPLIED; locked[s] = 0 } \
  :: d_step { state[s] == PREPARED && MAY_ABORT -> state[s] = NONE; locked[s] = 0 } \
  :: d_step { answered_yes && (ASKS_A_STRANGER(s) || !HAS_RECORD(s) && MAY_ANSWER(s)) -> committed[s] = 1 } \
  :: d_step { !outcome && decide_sent && answered_no && CONFIRMS_ABORT(s) && MAY_ANSWER(s) -> outcome = NO } \
  :: replicated[0] >= DECIDED && state[s] == NONE || IS_APPLIED(s) && !IS_APPLIED(0) -> assert(false)

active proctype Transactions() {
end:
  do
  ANY_SHARD(0)
  ANY_SHARD(1)
  ANY_SHARD(2)
  OTHER_SHARD(1)
  OTHER_SHARD(2)
  /* the decider */
  :: d_step { !requested[0] && !read_lock -> requested[0] = 1; locked[0] = 1 }
  :: locked[0] = 0
  :: d_step { decide_sent && state[0] == NONE && MAY_DECIDE -> state[0] = DECIDED; locked[0] = 0 }
  :: d_step { state[0] == DECIDED && MAY_ANSWER(0) -> answered_yes = 1 }
  :: d_step { requested[1] && (ASKS_A_STRANGER(0) || !HAS_RECORD(0) && MAY_DENY && MAY_ANSWER(0)) -> answered_no = 1 }
  :: d_step { state[0] == DECIDED && MAY_FORGET -> state[0] = APPLIED }
  /* the coordinator */
  :: d_step { !outcome && ready[0] && ready[1] && ready[2] -> decide_sent = 1 }
  :: d_step { !decide_sent -> release_sent = 1; outcome = NO }
  :: d_step { !outcome && answered_yes -> outcome = YES }
  :: outcome == YES && !IS_APPLIED(0) || outcome == NO && IS_APPLIED(0) -> assert(false)
  /* the reader */
  :: d_step { reads == 0 && !locked[0] && MAY_SHOW(0) -> reads = 1; read_lock = 1; first_read = IS_APPLIED(0) }
  :: read_lock = 0
  :: d_step { reads == 1 && !locked[2] && MAY_SHOW(2) && READ_IS_VALID -> reads = 2; assert(first_read == IS_APPLIED(2)) }
  od
}
