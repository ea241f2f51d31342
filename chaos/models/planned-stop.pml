/*
 * planned-stop: a fence keeps a longer lease while its agent is away. Transitions: begin, begun, passOn, list, resume of the
 * agent (StopLeases); renew, beginStop, endStops of a server (PlannedStops.carry); takeOver of another region.
 *
 * Invariant (I10, G17): once the range is taken, no fence admits a write.
 * Modelled: requests that arrive late or never; an agent that is killed and replaced; one promotion,
 * after which the former primary keeps its fence. A taker waits for the recorded length from the last write of the lease.
 * Clocks are exact: region-lease has the drift.
 * Bounds: leases of 1 and 2 ticks, 4 ticks, 2 stops, 2 new agents.
 *
 * mutant NOT_RECORDED    the longer lease is granted, and the region's lease records the usual length
 * mutant OLD_SERVER      a renewal forgets the stops, as one of 0.5.0 does
 * mutant STOP_FROM_RECEIPT the agent counts from the answer
 * mutant END_FIRST       the agent ends a stop before it has shortened the fence
 * mutant END_ALL         a late request ends every stop, not those that it names
 * mutant LATE_ANSWER     the agent takes the answer for a stop that it has ended
 * mutant ANY_FENCE       the agent of a promoted standby ends the stops of the former primary
 */
#define USUAL 1
#define LONG 2
#define T_MAX 4
#define STOPS 2
#define MAX(a, b) ((a) > (b) -> (a) : (b))

byte now;
bool taken;
byte takeAt = USUAL;                    /* G: time of the last write of the lease, plus its recorded length          */
byte recordedUntil[STOPS];              /* G and the server: 0 if the stop is not recorded                           */
byte fence = USUAL, formerFence;        /* ends of the leases in the primary, and in a former one                    */
bool isPromoted, ofFormer[STOPS];
byte ordinary = USUAL, agents;          /* the agent: its ordinary lease; 0 until a new one has it confirmed         */
bool held[STOPS], listed[STOPS], ending[STOPS];
byte sent[STOPS], until[STOPS];
byte stage[STOPS];                      /* 0 unused, 1 asked, 2 committed, 3 answered                                */

inline write() {                        /* every write of the lease is a renewal                                     */
  if :: recordedUntil[0] <= now -> recordedUntil[0] = 0 :: else fi;
  if :: recordedUntil[1] <= now -> recordedUntil[1] = 0 :: else fi;
#ifdef NOT_RECORDED
  takeAt = now + USUAL
#else
  takeAt = MAX(now + USUAL, MAX(recordedUntil[0], recordedUntil[1]))
#endif
}
inline renew() {
  !taken ->
#ifdef OLD_SERVER
  recordedUntil[0] = 0; recordedUntil[1] = 0;
#endif
  write();
  if :: ordinary = now + USUAL :: skip fi
}
inline toFence() { fence = MAX(ordinary, MAX(until[0], until[1])) }
inline passOn() { ordinary > 0 -> toFence() }
inline begin(s) { stage[s] == 0 && (s == 0 || stage[0] > 0) -> stage[s] = 1; sent[s] = now; held[s] = true }
inline beginStop(s) { stage[s] == 1 && !taken -> stage[s] = 2; recordedUntil[s] = now + LONG; write() }
inline begun(s) {
  stage[s] == 2 -> stage[s] = 3;
  if
#ifdef LATE_ANSWER
  :: agents == 0 -> until[s] = sent[s] + LONG
#elif defined(STOP_FROM_RECEIPT)
  :: held[s] -> until[s] = now + LONG
#else
  :: held[s] -> until[s] = sent[s] + LONG
#endif
  :: else
  fi;
  sent[s] = 0
}
inline list(s) {                        /* the agent forgets the stop, with any answer that is still to come         */
#ifdef ANY_FENCE
  recordedUntil[s] > 0 && !listed[s] && ordinary > now ->
#else
  recordedUntil[s] > 0 && !listed[s] && ordinary > now && !ofFormer[s] ->
#endif
  listed[s] = true; held[s] = false; until[s] = 0
}
inline resume(s) {
  listed[s] && !ending[s] ->
#ifndef END_FIRST
  toFence();
#endif
  ending[s] = true
}
inline endStops(s) {
  ending[s] && !taken -> recordedUntil[s] = 0;
#ifdef END_ALL
  recordedUntil[1 - s] = 0;
#endif
  write()
}
inline newAgent() {
  agents++; ordinary = 0;
  held[0] = false; held[1] = false; until[0] = 0; until[1] = 0; listed[0] = false; listed[1] = false
}
inline promote() {
  !isPromoted && agents < 2 -> isPromoted = true; formerFence = fence; fence = 0;
  ofFormer[0] = stage[0] > 0; ofFormer[1] = stage[1] > 0;
  newAgent()
}
inline takeOver() { !taken && now >= takeAt -> taken = true }
inline tick() {
  now < T_MAX -> now++;
  if :: fence < now -> fence = 0 :: else fi;
  if :: formerFence < now -> formerFence = 0 :: else fi;
  if :: ordinary > 0 && ordinary < now -> ordinary = 1 :: else fi;
  if :: takeAt < now -> takeAt = 0 :: else fi
}

#define EACH(s) \
  :: atomic { begin(s) } :: atomic { beginStop(s) } :: atomic { begun(s) } \
  :: atomic { list(s) } :: atomic { resume(s) } :: atomic { endStops(s) }

active proctype Model() {
  do
  :: atomic { tick() }
  :: atomic { renew() }
  :: atomic { passOn() }
  EACH(0)
  EACH(1)
  :: atomic { agents < 2 -> newAgent() }
  :: atomic { promote() }
  :: atomic { takeOver() }
  :: atomic { taken && now < MAX(fence, formerFence) -> assert(false) }
  :: now == T_MAX -> break
  od
}
