/*
 * endless-lease: keys that only one database has need no lease. Transitions: read, look, passOn, withhold, shorten, widen,
 * handOver, narrow of the owner's agent (SoleKeys, FenceLeases); beginCopy, giveUp, open of the other agent; takeOver at G.
 *
 * Invariant (I10): the fences of the two databases never admit writes together.
 * Modelled: an operator adds and removes the standby at any time, and the agent hears of it late or never. Its reading of the
 * other database may be old. It may be killed between any two steps. A takeover is forced, and so does not ask whether the copy
 * is complete. It waits for the ordinary lease, which has no clock here. The owner's database may be put back from a backup.
 * Not modelled: a backup of the other database that brings its copy back. docs/operating/failover.md names that limit.
 * Bounds: none but one range and two databases.
 *
 * mutant NO_SHORTENING     the agent publishes, and leaves the shortening to its next renewal
 * mutant TRUSTS_MEMORY     a new agent does not know of the endless lease that it has inherited, and so does not shorten it
 * mutant REMOVED_STANDBY   it is enough that there is no standby and no publication
 * mutant INCOMPLETE_OPENS  a copy opens without its handover
 * mutant SURVIVES_RESTART  the lease is not bound to the start of the server, so a backup has it
 */
mtype = { none, copying, complete };

bool isStandby, taken, leased = true;   /* G                                                                         */
bool published, endless;                /* the owner's database: its filter, and its fence                           */
bool backedUp;                          /* a backup has an endless lease                                             */
mtype copy = none;                      /* the other database                                                        */
bool opened;
bool learner, sole, withheld, shortened;/* the owner's agent                                                         */
mtype seen = copying;                   /* its last reading of `copy`; `copying` also stands for no answer           */
bool knowsFence = true;

inline look() {
  if
#ifdef REMOVED_STANDBY
  :: learner || published || withheld -> sole = false
#else
  :: learner || published || withheld || seen == complete -> sole = false
  :: !(learner || published || withheld) && seen == copying -> skip
#endif
  :: else -> sole = sole || leased
  fi
}
/* An `else` at the head of an option would wait until no other option can run. */
inline passOn() { skip; look(); if :: sole || leased -> endless = sole :: else fi }
inline withhold() { !withheld && (learner || published) -> withheld = true; sole = false }
inline shorten() {
  withheld && !shortened -> shortened = true;
#ifndef NO_SHORTENING
  if :: knowsFence -> endless = false :: else fi
#endif
}
inline release() { withheld = false; shortened = false }
inline widen() { shortened && !published -> published = true; release() }
inline handOver() { shortened && published && copy == copying -> copy = complete; seen = complete; release() }
inline narrow() { published && !learner -> published = false }
inline newAgent() {
  learner = false; seen = copying; release();
#ifdef TRUSTS_MEMORY
  knowsFence = false;
#endif
  sole = endless && knowsFence
}
inline beginCopy() { isStandby && copy == none -> copy = copying }   /* by a reading of the filter that may be old   */
inline giveUp() { !isStandby && !taken -> copy = none }
inline takeOver() { isStandby && !leased -> taken = true }
inline open() {
#ifdef INCOMPLETE_OPENS
  taken && copy != none -> opened = true
#else
  taken && copy == complete -> opened = true
#endif
}
inline restore() {
#ifdef SURVIVES_RESTART
  endless = backedUp;
#else
  endless = false;
#endif
  published = false; newAgent()
}

active proctype Model() {
end:
  do
  :: atomic { !taken -> isStandby = !isStandby }
  :: atomic { !taken -> leased = !leased }
  :: atomic { learner = isStandby }
  :: atomic { seen = copy }
  :: atomic { passOn() }
  :: atomic { withhold() }
  :: atomic { shorten() }
  :: atomic { widen() }
  :: atomic { handOver() }
  :: atomic { narrow() }
  :: atomic { newAgent() }
  :: atomic { beginCopy() }
  :: atomic { giveUp() }
  :: atomic { takeOver() }
  :: atomic { open() }
  :: atomic { endless -> backedUp = true }
  :: atomic { restore() }
  :: atomic { opened && (endless || leased) -> assert(false) }
  od
}
