/* The hand-over of one slot between two synchronous shards (cluster/sync/slot_transfers.h), for the Spin model checker.
 *
 * It builds on what in_sync.pml shows. Each shard has a first primary (0) and a successor (1). Only the latest primary
 * of a shard commits writes and gets its record recorded. A successor has every committed write and all that was
 * recorded. Whether it has what was only published, or has heard of a claim, is chance. There are no clocks.
 *
 * The property: some shard has the latest write, and a shard that serves the slot has it.
 * -DWITHOUT_<RULE> removes one rule. models_test.py expects a violation for each. */
#ifndef WRITES
#define WRITES 3
#endif
#define NONE 0
#define PUBLISHED 1
#define RECORDED 2 /* for an acceptance also: claimed */
#define NO_KEYS 255

bit source, target;        /* the latest primary of each shard */
byte offer[2], accepted[2];
bit owns[2] = 1;           /* in the view of each source */
bit declined[2];
bit copied, paused, importing, granted;
byte latest, at_source, at_target = NO_KEYS; /* the number of the last write */

#ifdef WITHOUT_RECORDING_THE_OFFER
#define MAY_GRANT (offer[0] != NONE)
#else
#define MAY_GRANT (offer[0] == RECORDED)
#endif
#ifdef WITHOUT_RECORDING_THE_ACCEPTANCE
#define MAY_CLAIM(n) true
#else
#define MAY_CLAIM(n) (target == n)
#endif
#ifdef WITHOUT_WAITING_FOR_A_DECLINE
#define MAY_RESUME true
#else
#define MAY_RESUME (declined[0] || declined[1])
#endif
#ifdef WITHOUT_KEEPING_A_DECLINE
#define MAY_ACCEPT true
#else
#define MAY_ACCEPT (!declined[0])
#endif
#ifdef WITHOUT_HOLDING_ACCEPTED_SLOTS
#define HELD false
#else
#define HELD (accepted[0] == RECORDED || accepted[1] == RECORDED)
#endif
#ifdef WITHOUT_DEFENDING_THE_CLAIM
#define YIELDS true
#else
#define YIELDS false
#endif
#ifdef WITHOUT_INHERITING_THE_OFFER
#define MUST_INHERIT_OFFER false
#else
#define MUST_INHERIT_OFFER (offer[0] == RECORDED)
#endif
#ifdef WITHOUT_INHERITING_THE_ACCEPTANCE
#define MUST_INHERIT_ACCEPTANCE false
#else
#define MUST_INHERIT_ACCEPTANCE (accepted[0] == RECORDED)
#endif

inline Write(copy) { assert(copy == latest); latest++; copy = latest }

#define STEPS(n) \
  :: d_step { accepted[n] == PUBLISHED && MAY_CLAIM(n) -> accepted[n] = RECORDED } \
  :: d_step { n <= target && accepted[n] == NONE && (offer[0] != NONE || offer[1] != NONE) -> declined[n] = 1 } \
  :: d_step { offer[n] != NONE && MAY_RESUME -> offer[n] = NONE; paused = 0 } \
  :: d_step { n <= source && (accepted[0] == RECORDED || accepted[1] == RECORDED) -> /* a source hears the claim */ \
       owns[n] = 0; offer[n] = NONE; paused = 0; \
       if :: source == n -> at_source = NO_KEYS :: else fi }

active proctype Migration() {
end:
  do
  STEPS(0)
  STEPS(1)
  :: d_step { owns[source] && offer[source] == NONE && !(paused && source == 0) && !HELD && latest < WRITES ->
       Write(at_source) }
  :: d_step { accepted[target] == RECORDED && latest < WRITES -> Write(at_target) }
  :: d_step { !copied && source == 0 && target == 0 -> copied = 1; paused = 1; importing = 1; at_target = at_source }
  :: d_step { paused && offer[0] == NONE -> offer[0] = PUBLISHED }
  :: d_step { offer[0] == PUBLISHED && source == 0 -> offer[0] = RECORDED }
  :: d_step { paused && MAY_GRANT -> granted = 1 }
  :: d_step { importing && granted && accepted[0] == NONE && MAY_ACCEPT -> accepted[0] = PUBLISHED }
  :: paused = 0 /* the source gives up */
  :: d_step { importing && accepted[0] == NONE && target == 0 -> importing = 0; at_target = NO_KEYS }
  :: d_step { YIELDS && source == 1 && owns[1] && accepted[target] == RECORDED -> /* a claim with a greater epoch */
       at_target = NO_KEYS }
  :: atomic { source == 0 -> source = 1;
       if :: offer[0] != NONE -> offer[1] = PUBLISHED :: !MUST_INHERIT_OFFER fi }
  :: atomic { target == 0 -> target = 1;
       if :: accepted[0] != NONE -> accepted[1] = PUBLISHED :: !MUST_INHERIT_ACCEPTANCE -> at_target = NO_KEYS fi }
  :: at_source != latest && at_target != latest -> assert(false)
  od
}
