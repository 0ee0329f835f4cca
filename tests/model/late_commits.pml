/* A Spin model of the check that follows a claim: two claims, and one ordering key with four
 * events that commit in any order. `check` runs it. hare-seaorm/src/store/claim/exclusion.rs
 * describes the check.
 *
 * Property: at most one claim sends events of the key at a time.
 *
 * No lease expires, and nothing crashes: leases.pml covers that. A claim takes its snapshot, locks
 * its rows and commits in separate steps. Any event can be in the sample, and both claims share
 * their checkpoints. Sets of events are bit masks.
 *
 * Faults, defined with -D. Each is 0 by default.
 *   SKIPS   Heads that become dead letters and release the key. An operator can retry each.
 *
 * Each of these removes one rule from the protocol:
 *   NO_CHECK            A claim sends its lane at once.
 *   EARLY_CHECK         The check runs before the claim commits.
 *   ONLY_LATER          The check ignores earlier events.
 *   ANY_CHECKPOINT      The check stops at a sampled event that no earlier check has seen.
 *   FAILED_CHECKPOINTS  An event that has failed can be a checkpoint.
 */
#ifndef SKIPS
#define SKIPS 0
#endif
#ifndef NO_CHECK
#define NO_CHECK 0
#endif
#ifndef EARLY_CHECK
#define EARLY_CHECK 0
#endif
#ifndef ONLY_LATER
#define ONLY_LATER 0
#endif
#ifndef ANY_CHECKPOINT
#define ANY_CHECKPOINT 0
#endif
#ifndef FAILED_CHECKPOINTS
#define FAILED_CHECKPOINTS 0
#endif

#define FIRST(set) ((set) & (16 - (set)))
#define LANE lane[r]
#define LOCKED (lane[0] | lane[1])
#define EARLIER (ONLY_LATER -> 0 : pending & (FIRST(LANE) - 1))
#define SAMPLED (sample & ~(FAILED_CHECKPOINTS -> 0 : failed) & ~(FIRST(LANE) - 1))
/* The events that the check's queries return. */
#define OTHERS (pending & ~LANE & (EARLIER | (leased & ~(FIRST(LANE) - 1)) | SAMPLED))
#define CONFLICTS (OTHERS & (EARLIER | leased))

mtype = { Idle, Lock, Commit, CheckFirst, CheckAll, Send, Settle, Release };

byte uncommitted = 15, pending, leased, failed, skipped;
byte sample, checkpoints;
byte skips = SKIPS, senders;
mtype pc[2] = Idle;
byte snapshot[2], lane[2];
byte e; /* A scratch variable, which is cleared after each step. */

/* store/claim/: the head, and its followers up to the first that is locked or leased. */
inline lock(length) {
  do
  :: snapshot[r] && e < length && (FIRST(snapshot[r]) & pending & ~LOCKED) ->
     LANE = LANE | FIRST(snapshot[r]); snapshot[r] = snapshot[r] & ~LANE; e++
  :: else -> break
  od;
  snapshot[r] = 0; e = 0;
  pc[r] = (LANE -> (EARLY_CHECK -> CheckFirst : Commit) : Idle);
  printf("%d locks the events in mask %d\n", r, LANE)
}

inline pass() { pc[r] = (EARLY_CHECK -> Commit : Send) }

inline give_up(set) { e = set; leased = leased & ~e; LANE = LANE & ~e; e = 0 }

proctype claim(byte r) {
  do
  /* To save states, the claims are symmetric. */
  :: d_step { pc[r] == Idle && pending && (r == 0 || pc[0] != Idle) ->
       snapshot[r] = pending; pc[r] = Lock; printf("%d sees mask %d\n", r, pending) }
  :: d_step { pc[r] == Lock -> lock(1) }
  :: d_step { pc[r] == Lock -> lock(2) }
  :: d_step { pc[r] == Commit ->
       leased = leased | LANE; pc[r] = (NO_CHECK || EARLY_CHECK -> Send : CheckFirst);
       printf("%d commits its claim\n", r) }
  :: d_step { pc[r] == CheckFirst ->
       e = OTHERS; e = FIRST(e);
       if
       :: e & CONFLICTS -> pc[r] = Release
       :: else ->
          if :: !e || (e & checkpoints) || ANY_CHECKPOINT -> pass() :: else -> pc[r] = CheckAll fi
       fi;
       e = 0; printf("%d checks\n", r) }
  :: d_step { pc[r] == CheckAll ->
       if
       :: CONFLICTS -> pc[r] = Release
       :: else -> checkpoints = checkpoints | OTHERS; pass()
       fi;
       printf("%d checks the backlog\n", r) }
  :: d_step { pc[r] == Send ->
       senders++; printf("%d sends\n", r); assert(senders == 1); pc[r] = Settle }

  /* The sends end, and one statement records each kind of outcome. */
  :: d_step { pc[r] == Settle ->
       senders--; pending = pending & ~LANE; give_up(LANE); pc[r] = Idle;
       printf("%d records its lane\n", r) }
  :: d_step { pc[r] == Settle ->
       senders--; pending = pending & ~FIRST(LANE); give_up(FIRST(LANE)); pc[r] = Release;
       printf("%d records its head\n", r) }
  :: d_step { pc[r] == Settle -> senders--; pc[r] = Release }
  :: d_step { pc[r] == Settle && skips ->
       senders--; skips--; failed = failed | FIRST(LANE); skipped = skipped | FIRST(LANE);
       pending = pending & ~skipped; give_up(LANE); pc[r] = Idle;
       printf("%d skips its head\n", r) }
  :: d_step { pc[r] == Release -> give_up(LANE); pc[r] = Idle; printf("%d releases\n", r) }
  od
}

inline appear(one) {
  pending = pending | one; uncommitted = uncommitted & ~one; skipped = skipped & ~one;
  printf("the event in mask %d commits or is retried\n", one)
}

proctype world() {
  do
  :: d_step { (uncommitted | skipped) & 1 -> appear(1) }
  :: d_step { (uncommitted | skipped) & 2 -> appear(2) }
  :: d_step { (uncommitted | skipped) & 4 -> appear(4) }
  :: d_step { (uncommitted | skipped) & 8 -> appear(8) }
  od
}

init { atomic { select (sample : 0 .. 15); run claim(0); run claim(1); run world() } }
