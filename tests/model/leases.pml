/* A Spin model of the lease protocol: two relays, and one ordering key with three events.
 * `check` runs it. docs/internals/relay.md describes the protocol.
 *
 * Property: first deliveries are in order. Once nothing is pending or claimed, the last delivery is
 * the newest event that has arrived, unless a relay has logged hare.leases_lost.
 *
 * Each SQL statement is one step. A relay's sends, renewals and settling interleave. A lease lasts
 * two ticks, and time waits for renewals unless a relay has stalled. Sets of events are bit masks.
 * Time is coarse, so compare a counterexample with the code. Paths are in hare-seaorm/src.
 *
 * Not modelled: several keys in a batch, skipped events, zero retention, time that passes within a
 * statement's transaction, and a send that arrives after it has returned. late_commits.pml has the
 * events that commit out of order.
 *
 * Faults, defined with -D. Each is 0 by default.
 *   CRASHES    Database crashes or failovers. Each undoes any suffix of the unflushed commits.
 *   REPLICA    1: failovers to a synchronous replica. 2: to one that can lack any commit.
 *   FAILFAST   While the database is down, statements fail instead of waiting, as behind a proxy.
 *   OLDREADS   After a failover, a SELECT can reach the old primary.
 *   KILLS      Relay crashes.
 *   STALLS     Claims whose renewals may be late, so that their leases expire.
 *   CUTOFF     A stalled relay has lost the database, so its statements can fail.
 *   FAILURES   Sends that arrive but fail. They are retried, or skipped as dead letters.
 *   OPERATOR   Times that an operator dead-letters an event without a lease, and retries it.
 *   ONERELAY   Both claims belong to one relay, and share its key lock.
 *
 * Each of these removes one rule from the protocol:
 *   ASYNC_CLAIMS    Claims do not wait for the flush.
 *   PARTS           A delivery can be recorded while its lane continues.
 *   DEAD_FOLLOWERS  Any event of a lane can become a dead letter.
 *   NO_DOUBT        A record that fails or matches no row is not logged.
 *   NO_REPEAT       A late send does not make the later events pending.
 *   NO_REVOKE       It leaves the later events in flight their tokens.
 *
 * With STRICT, a logged loss is no excuse.
 */
#ifndef CRASHES
#define CRASHES 0
#endif
#ifndef REPLICA
#define REPLICA 0
#endif
#ifndef FAILFAST
#define FAILFAST 0
#endif
#ifndef OLDREADS
#define OLDREADS 0
#endif
#ifndef KILLS
#define KILLS 0
#endif
#ifndef STALLS
#define STALLS 0
#endif
#ifndef CUTOFF
#define CUTOFF 0
#endif
#ifndef FAILURES
#define FAILURES 0
#endif
#ifndef OPERATOR
#define OPERATOR 0
#endif
#ifndef ONERELAY
#define ONERELAY 0
#endif
#ifndef ASYNC_CLAIMS
#define ASYNC_CLAIMS 0
#endif
#ifndef PARTS
#define PARTS 0
#endif
#ifndef DEAD_FOLLOWERS
#define DEAD_FOLLOWERS 0
#endif
#ifndef NO_DOUBT
#define NO_DOUBT 0
#endif
#ifndef NO_REPEAT
#define NO_REPEAT 0
#endif
#ifndef NO_REVOKE
#define NO_REVOKE 0
#endif
#ifndef STRICT
#define STRICT 0
#endif

#define PENDING 0
#define PUBLISHED 1
#define DEAD 2
#define NOBODY 3 /* A token that no running claim has. 0 is NULL. */
#define DISK 3   /* Rows 0 to 2 are current, 3 to 5 would survive a crash, */
#define OLD 6    /* and 6 to 8 are on the old primary. */
#define ME (r + 1)
#define C c[r]
#define HAS(set, e) (((set) >> (e)) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2))
#define FIRST(set) ((set) & (8 - (set)))
#define AFTER_FIRST(set) ((set) & 1 -> 6 : ((set) & 2 -> 4 : 0))
#define AFTER(set) ((set) > 3 -> 0 : ((set) > 1 -> 4 : ((set) -> 6 : 0)))
#define NUMBER(one) ((one) == 4 -> 3 : (one))
#define HELD(e) (state[e] == PENDING && token[e] == ME)
#define FREE(e) (state[e] == PENDING && ttl[e] == 0)
#define HEAD(at) (state[at] == PENDING -> 0 : \
  (state[at + 1] == PENDING -> 1 : (state[at + 2] == PENDING -> 2 : 3)))
#define EACH(n) for (i : 0 .. n - 1)
#define CAN_FAIL ((down && FAILFAST) || (C.stalled && CUTOFF))

mtype = { Idle, Lock, Ready, ByToken, Renew, Query, Lanes, Single, Recorded, Repeat, Fail, Release,
          Search, Reset, Done };

typedef Claim {
  mtype pc = Idle;
  byte head;
  byte unsent, flying;
  byte delivered, failed, released; /* Outcomes that are not being settled yet. */
  byte to_publish, to_fail, to_release;
  byte renewed, settling;           /* LeaseState::events */
  byte matched, lanes, lost, until; /* The variables of check_and_record. */
  byte sent, all_lost, later;       /* The variables of repeat_after_late_sends. */
  byte held;                        /* Ticks until Leases::are_held returns false. */
  bit is_fresh, has_lost, has_conflict, stalled
};

byte state[9], token[9], ttl[9];
Claim c[2];
byte crashes = CRASHES, kills = KILLS, stalls = STALLS, failures = FAILURES, operator = OPERATOR;
byte last, newest, seen; /* The receiver. */
bit down, has_old, logged;
byte i, k, n, hit, at;   /* Scratch variables, which are cleared after each step. */

inline clear() { i = 0; k = 0; n = 0; hit = 0; at = 0 }

inline copy(from, to) {
  for (k : 0 .. 2) {
    state[to + k] = state[from + k]; token[to + k] = token[from + k]; ttl[to + k] = ttl[from + k]
  }
}

/* A statement that changes no row writes no WAL, and so flushes nothing. */
inline commit(waits) {
  if :: crashes == 0 || (hit && (waits) && REPLICA != 2) -> copy(0, DISK) :: else fi
}

/* relay/batch/lease.rs */
inline record_loss(q, set) {
  if
  :: (set) & c[q].renewed ->
     c[q].all_lost = c[q].all_lost | ((set) & c[q].renewed);
     c[q].renewed = c[q].renewed & ~(set); c[q].settling = c[q].settling & c[q].renewed;
     c[q].has_lost = 1; logged = !STRICT; printf("%d logs hare.leases_lost\n", q)
  :: else
  fi
}

/* store/claim/: the head, and up to `length` - 1 followers. */
inline claim(length) {
  at = HEAD(0); hit = 1;
  do
  :: at < 3 && n < length && FREE(at) ->
     token[at] = ME; ttl[at] = 2; C.unsent = C.unsent | (1 << at); n++; at++
  :: else -> break
  od;
  C.pc = Lock; C.held = 2; C.is_fresh = 1; C.renewed = C.unsent; C.head = FIRST(C.unsent);
  commit(!ASYNC_CLAIMS); printf("%d claims %d to %d\n", r, at - n + 1, at)
}

/* store/queue/settle.rs */
inline release(set) {
  EACH(3) {
    if
    :: HAS(set, i) && HELD(i) ->
       token[i] = 0; ttl[i] = 0; hit = 1; printf("%d releases %d\n", r, i + 1)
    :: else
    fi
  };
  commit(1)
}

inline renew(set) {
  EACH(3) { if :: HAS(set, i) && HELD(i) -> ttl[i] = 2; hit = hit | (1 << i) :: else fi };
  commit(1)
}

inline fail(new_state) {
  at = C.to_fail >> 1; hit = HELD(at);
  if
  :: hit -> state[at] = new_state; token[at] = 0; ttl[at] = 0; printf("%d fails %d\n", r, at + 1)
  :: else -> record_loss(r, C.to_fail)
  fi;
  commit(1); C.to_fail = 0
}

/* store/queue/publish.rs */
inline publish(set, condition) {
  EACH(3) {
    if
    :: HAS(set, i) && HELD(i) && (condition) ->
       state[i] = PUBLISHED; token[i] = 0; ttl[i] = 0; hit++; printf("%d records %d\n", r, i + 1)
    :: else
    fi
  };
  commit(0)
}

/* current_statement and recordable_events */
inline query(from) {
  C.until = 2;
  EACH(3) { n = n + (HAS(C.to_publish, i) && state[from + i] == PUBLISHED) };
  EACH(3) {
    if
    :: HAS(C.to_publish, i) && !(state[from + i] == PUBLISHED && n <= C.matched) ->
       if
       :: state[from + i] == PUBLISHED || token[from + i] != ME ->
          C.lost = C.lost | (1 << i); C.has_conflict = 1
       :: else -> C.until = (ttl[from + i] < C.until -> ttl[from + i] : C.until)
       fi;
       if :: !hit && HEAD(from) < i -> C.has_conflict = 1 :: else fi;
       hit = 1;
       if :: !C.has_conflict -> C.lanes = C.lanes | (1 << i) :: else fi
    :: else
    fi
  };
  C.matched = 0;
  C.pc = (C.lanes == 0 -> Recorded : (COUNT(C.to_publish) > 1 -> Lanes : Single));
  if :: C.pc != Lanes -> C.until = 0 :: else fi
}

inline add_lost() { C.has_conflict = 1; C.lost = C.lost | (NO_DOUBT -> 0 : C.lanes) }

inline clear_record() {
  C.lanes = 0; C.lost = 0; C.until = 0; C.has_conflict = 0; C.matched = 0
}

inline arrive() {
  last = C.flying; newest = (last > newest -> last : newest);
  printf("the receiver gets %d from %d\n", NUMBER(last), r);
  assert((seen & (last - 1)) == last - 1); seen = seen | last
}

inline end_lane() { C.released = C.released | C.unsent; C.unsent = 0 }

inline end_claim() {
  EACH(9) { if :: token[i] == ME -> token[i] = NOBODY :: else fi };
  clear_record(); C.pc = Idle; C.head = 0; C.unsent = 0; C.flying = 0;
  C.delivered = 0; C.failed = 0; C.released = 0; C.to_publish = 0; C.to_fail = 0; C.to_release = 0;
  C.renewed = 0; C.settling = 0; C.held = 0; C.is_fresh = 0; C.has_lost = 0; C.stalled = 0;
  C.sent = 0; C.all_lost = 0; C.later = 0
}

#define RUNNING (C.pc != Idle && C.pc != Lock)
#define IN_LANE(q) (c[q].unsent || c[q].flying)
#define HAS_OUTCOME (C.delivered || C.failed || C.released)
#define AFTER_RECORD (C.to_release -> Release : Fail)
#define RECORDING (C.pc == ByToken || C.pc == Renew || C.pc == Query || C.pc == Lanes || \
  C.pc == Single || C.pc == Recorded)
/* To save states, the relays are symmetric, steps without a statement go first, and a logged loss
 * ends the search. */
#define CLAIMABLE (C.pc == Idle && !down && HEAD(0) < 3 && FREE(HEAD(0)) && \
  (r == 0 || c[0].pc != Idle))
#define LOCAL(q) (c[q].pc == Lock || c[q].pc == Done || (c[q].pc == Fail && !c[q].to_fail) || \
  (c[q].pc == Recorded && !crashes && !down && !c[q].stalled))

proctype relay(byte r) provided (!logged && (LOCAL(r) || !LOCAL(1 - r))) {
  do
  :: d_step { CLAIMABLE -> claim(1); clear() }
  :: d_step { CLAIMABLE -> claim(2); clear() }
  :: d_step { CLAIMABLE -> claim(3); clear() }

  /* relay/batch/key_locks.rs */
  :: d_step { C.pc == Lock ->
       if
       :: ONERELAY && c[1 - r].pc != Lock && IN_LANE(1 - r) ->
          record_loss(1 - r, C.unsent); end_lane()
       :: else
       fi;
       C.pc = Ready; clear() }

  /* Sending: relay/pipeline/rounds.rs and calls/ */
  :: d_step { RUNNING && C.unsent && !C.flying && C.held && !C.has_lost ->
       C.flying = FIRST(C.unsent); C.unsent = C.unsent & ~C.flying;
       printf("%d starts to send %d\n", r, NUMBER(C.flying)); clear() }
  :: d_step { C.flying -> arrive(); C.delivered = C.delivered | C.flying; C.flying = 0; clear() }
  :: d_step { C.flying && failures ->
       failures--; arrive(); C.failed = C.flying; C.flying = 0; end_lane();
       printf("but that send fails\n"); clear() }
  /* A lane can end early, before any event. Its rest is released, and either relay claims it. */
  :: d_step { RUNNING && C.unsent && !C.flying -> end_lane(); clear() }

  :: d_step { RUNNING && C.renewed && !down ->
       renew(C.renewed); n = C.renewed & ~C.settling & ~hit; record_loss(r, n); C.held = 2;
       printf("%d renews\n", r); clear() }

  /* Settling: relay/pipeline/settle.rs */
  :: d_step { C.pc == Ready && HAS_OUTCOME && (PARTS || !IN_LANE(r)) ->
       C.to_publish = C.delivered; C.to_fail = C.failed; C.to_release = C.released;
       C.sent = (STRICT && !NO_REPEAT -> C.delivered | C.failed : 0);
       C.settling = (C.delivered | C.failed | C.released) & C.renewed;
       C.delivered = 0; C.failed = 0; C.released = 0;
       C.pc = (C.to_publish -> ByToken : AFTER_RECORD); clear() }
  :: d_step { C.pc == ByToken && !down ->
       publish(C.to_publish, C.is_fresh);
       if
       :: hit == COUNT(C.to_publish) -> C.pc = Recorded
       :: else -> C.matched = hit; C.pc = (COUNT(C.to_publish) > 1 -> Renew : Query)
       fi;
       clear() }
  :: d_step { C.pc == Renew && !down -> renew(C.to_publish); C.pc = Query; clear() }
  :: d_step { C.pc == Query && !down -> query(0); printf("%d checks\n", r); clear() }
  :: d_step { C.pc == Query && !down && has_old ->
       query(OLD); printf("%d checks on the old primary\n", r); clear() }
  :: d_step { C.pc == Lanes && !down ->
       publish(C.lanes, C.until > 0 && ttl[i] >= C.until); C.pc = Recorded; C.until = 0;
       if
       :: hit < COUNT(C.lanes) ->
          add_lost(); C.lanes = C.lanes & FIRST(C.to_publish);
          C.pc = (C.lanes -> Single : Recorded)
       :: else
       fi;
       clear() }
  :: d_step { C.pc == Single && !down ->
       publish(C.lanes, 1); if :: !hit -> add_lost() :: else fi; C.pc = Recorded; clear() }
  /* The connection breaks, possibly after the commit. with_retries starts again, or gives up. */
  :: d_step { RECORDING && (down || CAN_FAIL) -> clear_record(); C.pc = ByToken; clear() }
  :: d_step { RECORDING && CAN_FAIL ->
       printf("%d gives up recording\n", r); record_loss(r, (NO_DOUBT -> 0 : C.to_publish));
       clear_record(); C.to_publish = 0; C.pc = AFTER_RECORD; clear() }
  :: d_step { C.pc == Recorded ->
       record_loss(r, C.lost);
       if :: C.has_conflict -> C.pc = Repeat :: else -> C.to_publish = 0; C.pc = AFTER_RECORD fi;
       clear_record(); clear() }
  :: d_step { C.pc == Repeat && !down ->
       release(C.to_publish); C.to_publish = 0; C.pc = AFTER_RECORD; clear() }
  :: d_step { C.pc == Repeat && CAN_FAIL -> C.to_publish = 0; C.pc = AFTER_RECORD; clear() }
  :: d_step { C.pc == Release && !down ->
       release(C.to_release); C.to_release = 0; C.pc = Fail; clear() }
  :: d_step { C.pc == Release && CAN_FAIL -> C.to_release = 0; C.pc = Fail; clear() }
  :: d_step { C.pc == Fail && C.to_fail && !down && (C.to_fail == C.head || DEAD_FOLLOWERS) ->
       fail(DEAD); clear() }
  /* A retry, a deferral or an outage, or a follower that would become a dead letter. */
  :: d_step { C.pc == Fail && C.to_fail && !down -> fail(PENDING); clear() }
  :: d_step { C.pc == Fail && C.to_fail && CAN_FAIL ->
       record_loss(r, (NO_DOUBT -> 0 : C.to_fail)); C.to_fail = 0; clear() }
  :: d_step { C.pc == Fail && !C.to_fail ->
       n = C.sent & C.all_lost; C.later = AFTER_FIRST(n); C.sent = 0;
       C.pc = (C.later -> Search : Done); clear() }

  /* store/subscriptions/late_sends.rs. Without STRICT, the logged loss has ended the search. */
  :: d_step { C.pc == Search && !down ->
       EACH(3) { n = n | ((HAS(C.later, i) && (state[i] == PUBLISHED || token[i])) << i) };
       C.later = n; C.pc = (n -> Reset : Done); clear() }
  :: d_step { C.pc == Reset && !down ->
       EACH(3) {
         if :: HAS(C.later, i) && token[i] && !NO_REVOKE -> token[i] = NOBODY; hit = 1 :: else fi;
         if
         :: HAS(C.later, i) && state[i] == PUBLISHED ->
            state[i] = PENDING; hit = 1; printf("%d repeats %d\n", r, i + 1)
         :: else
         fi
       };
       commit(1); C.later = AFTER(C.later); C.pc = (C.later -> Search : Done); clear() }
  :: d_step { (C.pc == Search || C.pc == Reset) && CAN_FAIL ->
       C.later = 0; C.pc = Done; clear() }

  :: d_step { C.pc == Done ->
       C.renewed = C.renewed & ~C.settling; C.settling = 0; C.pc = Ready;
       if :: !IN_LANE(r) && !HAS_OUTCOME -> end_claim() :: else fi; clear() }

  :: d_step { C.pc != Idle && kills ->
       kills--; end_claim(); printf("FAULT: %d is killed\n", r); clear() }
  :: d_step { C.pc != Idle && stalls && !C.stalled && C.held == 1 ->
       stalls--; C.stalled = 1; printf("FAULT: %d stalls\n", r); clear() }
  od
}

#define ON_TIME(q) (c[q].pc == Idle || c[q].held == 2 || c[q].stalled)
#define TICK(ticks) ticks = (ticks -> ticks - 1 : 0)

proctype world() provided (!logged && !LOCAL(0) && !LOCAL(1)) {
  do
  :: d_step { ON_TIME(0) && ON_TIME(1) ->
       EACH(9) { TICK(ttl[i]) };
       EACH(2) { c[i].is_fresh = 0; TICK(c[i].held); TICK(c[i].until) };
       if :: REPLICA == 0 -> copy(0, DISK) :: else fi; printf("half a lease passes\n"); clear() }
  :: d_step { crashes && !down -> copy(0, DISK); printf("the WAL is flushed\n"); clear() }
  :: d_step { crashes && !down ->
       crashes--; down = 1; if :: OLDREADS -> copy(0, OLD); has_old = 1 :: else fi;
       copy(DISK, 0); printf("FAULT: the database crashes\n"); clear() }
  :: d_step { down -> down = 0; printf("the database is back\n"); clear() }
  :: d_step { operator && !down && HEAD(0) < 3 && FREE(HEAD(0)) ->
       operator--; at = HEAD(0); token[at] = 0; hit = 1; commit(1);
       printf("an operator dead-letters and retries %d\n", at + 1); clear() }
  :: d_step { HEAD(0) == 3 && c[0].pc == Idle && c[1].pc == Idle ->
       assert(last == newest); clear() }
  od
}

init { atomic { run relay(0); run relay(1); run world() } }
