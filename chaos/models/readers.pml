/*
 * readers: the home of the global rows drops a reader, lists it again, and is lost (docs/postgres/global-tables.md).
 * Transitions are those of stored/sql/readers-sql (await_readers, global_right), global/reader-plan and reader-keeper,
 * readers/handlers (getReaders, setReaders) and takeover (plan, take).
 *
 * Invariant: a reader has every acknowledged write while it has the right to read, and when it takes over by itself. No write is
 * acknowledged later that it has taken over without.
 * Modelled: one home, one reader, and the list in G. A new home, with all commits, may begin between any two steps. A request that
 * lists the reader may arrive at any later time. The reader's server may be promoted once, and lose commits.
 * Bounds: 2 commits, 5 changes of the list, a lease of 2 ticks.
 *
 * mutant NO_WAIT          the home goes on as soon as the reader is listed as leaving
 * mutant BUDGET           the right lasts as long as the budget for writes
 * mutant NO_BOOT          the list names the database, and not the run of its server
 * mutant FORGET_LEAVING   a new home does not wait for a reader that is leaving
 * mutant ONLY_READ        a new home does not write the list again
 * mutant NO_MARK          a reader is listed before it has a mark from after the home began to wait
 * mutant NO_REVISION      a late request replaces a later list
 * mutant UNLEASED         a write is acknowledged without a look at the lease after the confirmation
 * mutant UNGUARDED_TAKE   the transaction of a takeover does not compare the list
 */
#define COMMITS 2
#define REVISIONS 5
#define LEASE 2
#define NONE 255

mtype = { listed, leaving, absent };
byte committed, acknowledged, applied, confirmed;
mtype entry = listed; bit entryBoot; byte revision = 1;   /* the list in G */
bool waits = true;                                        /* meridian.reader_list has the reader */
byte patience = NONE;                                     /* counts down once the home has seen "leaving" on its own list */
byte mark = NONE; bit markBoot;                           /* the commits before the mark that a joining run must have */
byte request; bit requestBoot;                            /* the revision that a request on its way expects; 0: none */
bit boot; byte right, answer;                             /* at the reader; an answer is a right on its way */
bool live = true, taken;

#ifdef NO_BOOT
#define IS_LISTED (entry == listed)
#else
#define IS_LISTED (entry == listed && entryBoot == boot)
#endif
#define MAY_WRITE (live && !taken && revision < REVISIONS)

active proctype home() {
  bool isOwn = true, isNew;
end: do
  :: atomic { committed < COMMITS && live && !taken -> committed++ }
#ifdef UNLEASED
  :: atomic { acknowledged < committed && (!waits || confirmed >= committed) ->
#else
  :: atomic { acknowledged < committed && (!waits || confirmed >= committed && live && !taken) ->
#endif
       acknowledged = committed; assert(!taken || applied >= acknowledged) }
  /* It drops the reader. */
  :: atomic { waits && entry == listed && MAY_WRITE -> entry = leaving; revision++; isOwn = true; mark = NONE;
#ifdef NO_WAIT
       patience = 0
#else
       patience = LEASE
#endif
     }
  :: atomic { isOwn && patience == 0 && entry == leaving && MAY_WRITE -> entry = absent; revision++; patience = NONE }
  :: atomic { isOwn && entry == absent -> waits = false; mark = NONE }
  /* It lists the reader again. */
  :: atomic { isOwn && !IS_LISTED -> waits = true; mark = committed; markBoot = boot }
#ifdef NO_MARK
  :: atomic { mark != NONE && markBoot == boot && request == 0 && isOwn ->
#else
  :: atomic { mark != NONE && markBoot == boot && request == 0 && isOwn && applied >= mark ->
#endif
       request = revision; requestBoot = boot; isOwn = false; patience = NONE }
  /* After a request whose outcome it does not know. */
  :: atomic { !isOwn && MAY_WRITE -> revision++; isOwn = true; patience = (entry == leaving -> LEASE : NONE) }
  /* A new home acknowledges nothing before this step. */
  :: atomic { !isNew && MAY_WRITE -> isNew = true; isOwn = true; mark = NONE; confirmed = 0;
#ifndef ONLY_READ
       revision++;
#endif
#ifdef FORGET_LEAVING
       waits = entry == listed;
#else
       waits = entry != absent;
#endif
       patience = (entry == leaving -> LEASE : NONE) }
  od
}

active proctype setReaders() {
end: do
  :: atomic { request != 0 ->
       if
#ifdef NO_REVISION
       :: MAY_WRITE -> entry = listed; entryBoot = requestBoot; revision++
#else
       :: MAY_WRITE && request == revision -> entry = listed; entryBoot = requestBoot; revision++
#endif
       :: skip
       fi;
       request = 0 }
  od
}

active proctype reader() {
end: do
  :: atomic { applied < committed && !taken -> applied++ }
  /* After a takeover, the stream confirms the rows that it skips. */
  :: atomic { confirmed = (taken -> committed : applied) }
#ifdef BUDGET
  :: atomic { IS_LISTED -> answer = 2 * LEASE }
#else
  :: atomic { IS_LISTED -> answer = LEASE }
#endif
  :: atomic { answer > 0 -> right = (answer > right -> answer : right); answer = 0 }
  :: atomic { right > 0 -> assert(applied >= acknowledged) }
  :: atomic { boot == 0 && !taken -> boot = 1; right = 0; answer = 0;
       do :: applied > 0 -> applied-- :: break od }
  :: atomic { right = (right > 0 -> right - 1 : 0); answer = (answer > 0 -> answer - 1 : 0);
       patience = (patience > 0 && patience != NONE -> patience - 1 : patience) }
  od
}

active proctype takeover() {
  byte planned; bit plannedBoot;   /* the revision by which it has planned; 0: no plan */
end: do
  :: atomic { live = !live }
  :: atomic { !live && IS_LISTED -> planned = revision; plannedBoot = boot }
#ifdef UNGUARDED_TAKE
  :: atomic { !live && !taken && planned != 0 && plannedBoot == boot ->
#else
  :: atomic { !live && !taken && planned == revision && plannedBoot == boot ->
#endif
       taken = true; assert(applied >= acknowledged) }
  od
}
