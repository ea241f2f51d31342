/*
 * synchronous: a database goes on without its synchronous standby, waits for it again, and is lost (docs/postgres/agent.md).
 * Transitions are those of plan/synchronous (synchronize, record-alone, record-in-step, read-record), synchronous/handlers
 * (setSynchronous) and takeover (declare, plan, take).
 *
 * Invariant: a standby that takes over without an operator has every acknowledged commit, and none is acknowledged later without it.
 * Modelled: one owner, one standby, and the record in G. The agent may die between any two steps. A request "in-step" may arrive
 * at any later time. The region may lose its lease, and return after the plan of a takeover or after the takeover.
 * Bounds: 3 commits, 5 changes of the record.
 *
 * mutant RELEASE_FIRST   commits are released before "alone" is committed
 * mutant RECORD_FIRST    "in-step" is committed before commits wait
 * mutant NO_TRIAL        "in-step" is committed before the standby has the commits that did not wait
 * mutant NO_REVISION     a late "in-step" replaces a later "alone"
 * mutant ANY_ALONE       an agent believes an "alone" that it has only read
 * mutant RELEASE_UNLEASED commits are released for a range that was taken before "alone" was committed
 * mutant ANY_STANDBY     a takeover does not look at the record
 * mutant UNGUARDED_TAKE  the transaction of a takeover does not compare the record
 */
#define COMMITS 3
#define REVISIONS 5

byte committed, acknowledged, received;
bool waits;                        /* synchronous_standby_names names the standby */
bool inStep; byte revision = 1;    /* the record in G */
byte request;                      /* the revision that an "in-step" on its way expects; 0: none */
bool live = true, taken;
byte inherited;                    /* the commits with which the standby has begun */

active proctype database() {
end: do
  :: atomic { committed < COMMITS && live && !taken -> committed++ }
  :: atomic { received < committed && !taken -> received++ }
  :: atomic { acknowledged < committed && (!waits || acknowledged < received) ->
       acknowledged++; assert(!taken || acknowledged <= inherited) }
  od
}

active proctype agent() {
  bool isOwn;   /* this life has committed "alone", and asked for nothing since */
  byte trial;
end: do
  /* record-alone */
  :: atomic { live && revision < REVISIONS -> inStep = false; revision++; isOwn = true }
  /* A new life, and read-record. */
  :: atomic {
#ifdef ANY_ALONE
       isOwn = !inStep
#else
       isOwn = false
#endif
     }
  /* synchronize */
  :: atomic { isOwn && !waits -> waits = true }
#ifdef RELEASE_FIRST
  :: atomic { live && !taken -> waits = false }
#else
#ifdef RELEASE_UNLEASED
  :: atomic { isOwn -> waits = false }
#else
  :: atomic { isOwn && live && !taken -> waits = false }
#endif
#endif
  /* record-in-step */
#ifdef RECORD_FIRST
  :: atomic { trial = committed };
#else
  :: atomic { waits -> trial = committed };
#endif
     if
#ifdef NO_TRIAL
     :: atomic { request = revision; isOwn = false; trial = 0 }
#else
     :: atomic { received >= trial -> request = revision; isOwn = false; trial = 0 }
#endif
     :: trial = 0
     fi
  od
}

active proctype setSynchronous() {
end: do
  :: atomic { request != 0 ->
       if
#ifdef NO_REVISION
       :: live && revision < REVISIONS -> inStep = true; revision++
#else
       :: live && revision < REVISIONS && request == revision -> inStep = true; revision++
#endif
       :: skip
       fi;
       request = 0 }
  od
}

active proctype takeover() {
  byte planned;   /* the revision by which it has planned; 0: no plan */
  byte seen; bool seenInStep;   /* its view of G, which may be old */
end: do
  :: atomic { seen = revision; seenInStep = inStep }
  :: atomic { live = !live; planned = 0 }
#ifdef ANY_STANDBY
  :: atomic { !live && !taken -> planned = seen }
#else
  :: atomic { !live && !taken && seenInStep -> planned = seen }
#endif
#ifdef UNGUARDED_TAKE
  :: atomic { planned != 0 ->
#else
  :: atomic { planned == revision ->
#endif
       taken = true; inherited = received; planned = 0; assert(acknowledged <= inherited) }
  od
}
