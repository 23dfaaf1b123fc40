/* The in-sync protocol of one shard (cluster/bus/in_sync_records.h, cluster/sync/in_sync_set.h), for the Spin model checker.
 *
 * Three nodes hold data, and three voters store their records. There are no clocks and no leases: any replica may stand
 * at any time, and a primary may give up on any replica. A partition or a pause is a step that is not taken.
 * A log is a set of writes. One node may crash and lose its log, unless it is the only in-sync copy.
 *
 * The property: the latest primary has every write that was acknowledged or read.
 * -DWITHOUT_<RULE> removes one rule. models_test.py expects a violation for each.
 *
 * Not modelled: changes of the voters, which the simulator covers, and slot migration (slot_transfer.pml). */
#define N 3
#ifndef WRITES
#define WRITES 1
#endif
#ifndef ELECTIONS
#define ELECTIONS 2
#endif
#ifndef CHANGES
#define CHANGES 2
#endif
#define FOLLOWS 0
#define STANDS 1
#define LEADS 2
#define BIT(n) (1 << (n))
#define HAS(set, n) (((set) & BIT(n)) != 0)
#define MAJORITY(set) ((set) == 3 || (set) >= 5)
/* By default each node uses one fixed majority, and any two of these share a single voter. */
#ifdef ANY_MAJORITY
#define USES(n, v) true
#else
#define USES(n, v) ((v) != ((n) + 2) % N)
#endif
#define WITHIN(a, b) (((a) & ~(b)) == 0)

/* intact: the members that have not restarted since they were admitted */
typedef Record { unsigned role : 2; unsigned term : 2; unsigned members : 3; unsigned intact : 3 }
typedef Node {
  unsigned primary : 2; unsigned log : 2;
  unsigned required : 3; /* replicas that must confirm a write */
  unsigned inherited : 3; /* the in-sync copies before its promotion */
  unsigned stored : 3;   /* voters that have this node's record, or have voted for it */
  unsigned rivals : 3;   /* nodes with a greater term, as those voters reported */
  unsigned ready : 1; unsigned restarting : 1
}
Record own[N];
Record known[N * N];   /* voter * N + node */
byte confirmed[N * N]; /* primary * N + replica */
Node node[N];
byte visible, writes, changes, crashes, epoch, latest;
hidden byte i, committed;

inline Publish(n) { node[n].stored = 0; node[n].rivals = 0 }

inline Store(v, n) {
  known[v * N + n].role = own[n].role; known[v * N + n].term = own[n].term;
  known[v * N + n].members = own[n].members; known[v * N + n].intact = own[n].intact
}

inline NewIncarnation(n) {
#ifndef WITHOUT_INCARNATION
  for (i : 0 .. N - 1) { own[i].intact = own[i].intact & ~BIT(n) }
  for (i : 0 .. N * N - 1) { known[i].intact = known[i].intact & ~BIT(n) }
#endif
  skip
}

inline BecomeReplica(n) {
  own[n].role = FOLLOWS; own[n].term = 0; own[n].members = 0; own[n].intact = 0;
  node[n].required = 0; node[n].inherited = 0; node[n].ready = 0; node[n].restarting = 0;
  for (i : 0 .. N - 1) { confirmed[n * N + i] = 0 }
  Publish(n)
}

#define KNOWN(v, n) known[(v) * N + (n)]
#define OF_PRIMARY(v, n) KNOWN(v, node[n].primary)
#define SUCCEEDS(v, n, m) (KNOWN(v, m).role == LEADS && KNOWN(v, m).term > OF_PRIMARY(v, n).term)
#ifdef WITHOUT_SUCCESSOR_CHECK
#define REPLACED(v, n) false
#else
#define REPLACED(v, n) (SUCCEEDS(v, n, 0) || SUCCEEDS(v, n, 1) || SUCCEEDS(v, n, 2))
#endif
#ifdef WITHOUT_MEMBERS_ONLY
#define ELECTABLE(v, n) true
#else
#define ELECTABLE(v, n) HAS(OF_PRIMARY(v, n).intact, n)
#endif

/* A ping and its pong: the voter stores the node's record, and replies with all that it has. */
#define EXCHANGE(v, n) \
  :: d_step { USES(n, v) && SERVES(n) && !HAS(node[n].stored, v) && !MAJORITY(node[n].stored) -> \
       Store(v, n); node[n].stored = node[n].stored | BIT(v); \
       for (i : 0 .. N - 1) { \
         if :: KNOWN(v, i).term > own[n].term -> node[n].rivals = node[n].rivals | BIT(i) :: else fi }; \
       Act(n) } \
  :: d_step { USES(n, v) && own[n].role == STANDS && !HAS(node[n].stored, v) && !MAJORITY(node[n].stored) && \
              OF_PRIMARY(v, n).role == LEADS && \
              ELECTABLE(v, n) && !REPLACED(v, n) -> \
       Store(v, n); node[n].stored = node[n].stored | BIT(v) }

#ifdef WITHOUT_MAJORITY
#define RECORDED(n) true
#else
#define RECORDED(n) MAJORITY(node[n].stored)
#endif
#ifdef WITHOUT_KEEPING_CANDIDATES
#define KEPT(n) 0
#else
#define KEPT(n) (node[n].required & node[n].rivals)
#endif
#ifdef WITHOUT_RECORDING_THE_TERM
#define MAY_BEGIN(n) true
#else
#define MAY_BEGIN(n) (MAJORITY(node[n].stored) && node[n].rivals == 0)
#endif
#ifdef WITHOUT_CATCHING_UP
#define CAUGHT_UP(n, r) true
#else
#define CAUGHT_UP(n, r) (node[r].primary == n && node[r].log == node[n].log)
#endif
#ifdef WITHOUT_INHERITING
#define INHERITED(n) 0
#else
#define INHERITED(n) node[n].inherited
#endif
#ifdef WITHOUT_RESTART_CHECK
#define LACKS(n, r) false
#else
#define LACKS(n, r) (HAS(node[n].required | INHERITED(n), r) && !WITHIN(node[r].log, node[n].log))
#endif
#define SERVES(n) (own[n].role == LEADS && !node[n].restarting)

/* What node n does with another node r. */
#define PAIR(n, r) \
  :: d_step { SERVES(n) && own[r].role != LEADS && node[r].primary == n -> /* replicate and confirm */ \
       node[r].log = node[n].log; confirmed[n * N + r] = node[n].log; Act(n) } \
  :: d_step { own[n].role == LEADS && own[n].term > own[node[r].primary].term -> /* r hears of its successor */ \
       BecomeReplica(r); node[r].primary = n; NewIncarnation(r) } \
  :: d_step { SERVES(n) && changes < CHANGES && node[r].primary == n && !HAS(own[n].intact, r) && CAUGHT_UP(n, r) -> \
       changes++; node[n].required = node[n].required | BIT(r); /* admit */ \
       own[n].members = own[n].members | BIT(r); own[n].intact = own[n].intact | BIT(r); Publish(n); Act(n) } \
  :: d_step { SERVES(n) && changes < CHANGES && HAS(own[n].members, r) -> /* propose a removal */ \
       changes++; own[n].members = own[n].members & ~BIT(r); own[n].intact = own[n].intact & ~BIT(r); Publish(n); Act(n) }

/* A primary acts on what is recorded, and releases the replies that are committed. Waiting would only be safer. */
inline Act(n) {
  if :: MAY_BEGIN(n) -> node[n].ready = 1; node[n].inherited = 0 :: else fi;
  if :: RECORDED(n) -> node[n].required = own[n].members | KEPT(n) :: else fi;
  committed = (node[n].ready -> node[n].log : 0);
#ifndef WITHOUT_HOLDING_REPLIES
  for (i : 0 .. N - 1) {
    if :: HAS(node[n].required, i) -> committed = committed & confirmed[n * N + i] :: else fi
  }
#endif
  visible = visible | committed
}

#ifdef WITHOUT_HOLDING_READS
#define READ(n) :: d_step { SERVES(n) && node[n].ready -> visible = visible | node[n].log }
#else
#define READ(n)
#endif

#define STEPS(n, a, b) \
  EXCHANGE(0, n) EXCHANGE(1, n) EXCHANGE(2, n) PAIR(n, a) PAIR(n, b) READ(n) \
  :: d_step { SERVES(n) && node[n].ready && writes < WRITES -> \
       node[n].log = node[n].log | BIT(writes); writes++; Act(n) } \
  :: d_step { own[n].role == FOLLOWS && epoch < ELECTIONS -> epoch++; own[n].role = STANDS; own[n].term = epoch } \
  :: d_step { own[n].role == STANDS && MAJORITY(node[n].stored) -> \
       node[n].inherited = (BIT(node[n].primary) | own[node[n].primary].members) & ~BIT(n); \
       own[n].role = LEADS; node[n].primary = n; Publish(n); \
       if :: own[n].term > own[latest].term -> latest = n :: else fi } \
  :: d_step { crashes == 0 && (own[n].role != LEADS || (node[n].required | node[n].inherited) != 0) -> \
       crashes++; node[n].log = 0; NewIncarnation(n); \
       if :: own[n].role == LEADS -> \
               node[n].restarting = 1; node[n].ready = 0; \
               confirmed[n * N + a] = 0; confirmed[n * N + b] = 0; Publish(n) \
          :: else -> BecomeReplica(n) fi } \
  :: d_step { node[n].restarting && !LACKS(n, a) && !LACKS(n, b) -> node[n].restarting = 0 }

active proctype Shard() {
  d_step {
    own[0].role = LEADS; own[0].members = 6; own[0].intact = 6;
    node[0].required = 6; node[0].ready = 1; node[0].stored = 7;
    Store(0, 0); Store(1, 0); Store(2, 0)
  }
end:
  do
  STEPS(0, 1, 2)
  STEPS(1, 0, 2)
  STEPS(2, 0, 1)
  :: !node[latest].restarting && !WITHIN(visible, node[latest].log) -> assert(false)
  od
}
