/*
 * endless-lease: keys without a standby need no lease. Transitions: narrow, shorten, grant, passOn of the owner's agent
 * (EndlessKeys, FenceLeases); setEndlessKeys at G; plan and take of the takeover.
 *
 * Invariant (I10): the fences of the two databases never admit writes together.
 * Modelled: an operator adds and removes the standby at any time. The agent may hear anything about that, and may be killed
 * between any two steps. Its requests arrive late, or never. The other database opens as soon as it has taken over, because a
 * backup can bring its copy back at any time. The owner's database may be put back from a backup too. A takeover waits for the
 * ordinary lease, which has no clock here.
 * Bounds: one range, two databases, 4 changes of the record, and one late request beside the present one.
 *
 * mutant NOT_RECORDED      a takeover ignores the record, and trusts that a former standby has no copy
 * mutant NO_COMPARE        the commit of a takeover does not compare the record by which it was planned
 * mutant NO_SHORTENING     the agent takes the keys out of the record, and leaves the shortening to its next renewal
 * mutant GRANTS_FIRST      the agent does not wait for the commit
 * mutant TRUSTS_READING    a record that the agent has only read is enough
 * mutant NO_REVISION       a late request changes the record
 * mutant WITHOUT_LEASE     a lease becomes endless after the ordinary one has ended
 * mutant SURVIVES_RESTART  the lease is not bound to the start of the server, so a backup has it
 */
#define CHANGES 4
mtype = { idle, narrowed, sent, committed };

bool isStandby, taken, leased = true;   /* G                                                                         */
bool recorded; byte revision;
bool planned; byte plannedAt;           /* the failover controller                                                   */
bool endless;                           /* the owner's fence                                                         */
bool backedUp;                          /* a backup has an endless lease                                             */
mtype phase = idle;                     /* the owner's agent                                                         */
bool granted, wanted; byte readAt;
bool isLate, lateWanted; byte lateAt;   /* a request that it waits for no more                                       */

inline narrow(heard) {
  phase == idle -> phase = narrowed; wanted = heard; readAt = revision;
#ifdef TRUSTS_READING
  granted = granted || recorded;
#endif
#ifdef GRANTS_FIRST
  granted = true;
#endif
  granted = granted && wanted
}
inline passOn() {
#ifdef WITHOUT_LEASE
  endless = granted
#else
  endless = granted && (endless || leased)
#endif
}
inline shorten() {
  phase == narrowed -> phase = sent;
#ifndef NO_SHORTENING
  passOn()
#endif
}
inline setEndlessKeys(isAsked, keys, at) {
#ifdef NO_REVISION
  isAsked && revision < CHANGES ->
#else
  isAsked && revision < CHANGES && at == revision ->
#endif
  recorded = keys; revision++
}
inline grant() { phase == committed -> granted = wanted; phase = idle }
/* An `else` at the head of an option would wait until no other option can run. */
inline giveUp() {
  skip;
  if :: phase == sent -> isLate = true; lateWanted = wanted; lateAt = readAt :: else fi;
  phase = idle
}
inline newAgent() { giveUp(); granted = endless }
inline plan() {
#ifdef NOT_RECORDED
  isStandby ->
#else
  isStandby && !recorded ->
#endif
  planned = true; plannedAt = revision
}
inline take() {
#ifdef NO_COMPARE
  planned && !leased -> taken = true
#else
  planned && !leased && plannedAt == revision -> taken = true
#endif
}
inline restore() {
#ifdef SURVIVES_RESTART
  endless = backedUp;
#else
  endless = false;
#endif
  newAgent()
}

active proctype Model() {
end:
  do
  :: atomic { !taken -> isStandby = !isStandby }
  :: atomic { !taken -> leased = !leased }
  :: atomic { narrow(true) }
  :: atomic { narrow(false) }
  :: atomic { shorten() }
  :: atomic { setEndlessKeys(phase == sent, wanted, readAt); phase = committed }
  :: atomic { setEndlessKeys(isLate, lateWanted, lateAt); isLate = false }
  :: atomic { grant() }
  :: atomic { passOn() }
  :: atomic { giveUp() }
  :: atomic { newAgent() }
  :: atomic { plan() }
  :: atomic { take() }
  :: atomic { endless -> backedUp = true }
  :: atomic { restore() }
  :: atomic { taken && endless -> assert(false) }
  od
}
