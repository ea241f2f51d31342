/*
 * early-death: the controller ends the life of a node that refuses connections, without a wait (packages/region/SPEC.md, R25).
 * Transitions are those of agent/read-lease, renewal-batcher, early-death (LeaseUse) and controller-term (expireNodes).
 *
 * Invariant (R25, I9): once the life has ended, the node answers no read from its own state.
 * Modelled: a live node that is suspected all the time, as behind a firewall that rejects. Each renewal forgoes its lease or
 * not. Two renewals may be in flight, and arrive in any order. Controller 2 may be elected at any time, and knows no renewal.
 * Bounds: node lease 2 ticks, wait 2 (drift is checked in region-lease), 5 ticks, 3 renewals, one change of controller.
 *
 * mutant REFUSAL_IS_PROOF    a refused connection ends the life, whatever the node relies on
 * mutant LAST_WORD_ONLY      it is enough that the last renewal forgoes its lease
 * mutant FORGONE_LEASE_USED  the node answers reads with a lease that it has forgone
 * mutant NO_WAIT_AFTER_ELECTION a new controller does not wait for the leases of earlier ones
 * mutant NO_COMPARE          the transaction does not compare the record of renewals
 */
#define L_N 2
#define W_N 2
#define T_MAX 5
#define RENEWALS_MAX 3

byte now, renewals;
bool up = true;                        /* the node's record                                                    */
bool secondController; byte pastUntil; /* leases of earlier controllers may run until then                     */
bool lastForgoes; byte reliedUntil;    /* what this controller knows of the node                               */
bool decided, renewedSince;            /* the transaction is on its way; a renewal was committed since its read */
byte validUntil;                       /* node: its lease for reads                                            */
byte stage[2], sent[2]; bool forgoes[2]; /* renewals: 1 sent, 2 arrived, 3 committed and granted               */

inline forget(i) { stage[i] = 0; sent[i] = 0; forgoes[i] = false }
inline renew(i) {
  stage[i] == 0 && renewals < RENEWALS_MAX && now < T_MAX ->
  stage[i] = 1; sent[i] = now; renewals++;
  if :: forgoes[i] = true :: skip fi
}
inline renewed(i) {              /* the renewal reaches the controller, perhaps through another server */
  stage[i] == 1 ->
  stage[i] = 2; lastForgoes = forgoes[i];
  if :: !forgoes[i] -> reliedUntil = now + W_N :: else fi
}
inline commitRenewals(i) {       /* a life that is over gets no lease */
  stage[i] == 2 ->
  renewedSince = decided;
  if :: up -> stage[i] = 3 :: else -> forget(i) fi
}
inline granted(i) {
  stage[i] == 3 ->
  if
#ifdef FORGONE_LEASE_USED
  :: sent[i] + L_N > validUntil -> validUntil = sent[i] + L_N
#else
  :: !forgoes[i] && sent[i] + L_N > validUntil -> validUntil = sent[i] + L_N
#endif
  :: else
  fi;
  forget(i)
}
inline lost(i) { stage[i] == 1 || stage[i] == 3 -> forget(i) }
inline elect() {                 /* the election key refuses what controller 1 has not committed */
  !secondController ->
  secondController = true; lastForgoes = false; reliedUntil = 0; decided = false; renewedSince = false;
  if :: stage[0] == 2 -> forget(0) :: else fi;
  if :: stage[1] == 2 -> forget(1) :: else fi;
#ifndef NO_WAIT_AFTER_ELECTION
  pastUntil = now + W_N
#endif
}
inline diesEarly() {
#if defined(REFUSAL_IS_PROOF)
  up && !decided ->
#elif defined(LAST_WORD_ONLY)
  up && !decided && lastForgoes && now >= pastUntil ->
#else
  up && !decided && lastForgoes && now >= reliedUntil && now >= pastUntil ->
#endif
  decided = true
}
inline expireNodes() {
  decided ->
#ifdef NO_COMPARE
  up = false;
#else
  up = renewedSince;
#endif
  decided = false; renewedSince = false
}

active proctype Model() {
  do
  :: atomic { now < T_MAX -> now++ }
  :: atomic { renew(0) }
  :: atomic { renew(1) }
  :: atomic { renewed(0) }
  :: atomic { renewed(1) }
  :: atomic { commitRenewals(0) }
  :: atomic { commitRenewals(1) }
  :: atomic { granted(0) }
  :: atomic { granted(1) }
  :: atomic { lost(0) }
  :: atomic { lost(1) }
  :: atomic { elect() }
  :: atomic { diesEarly() }
  :: atomic { expireNodes() }
  /* violation: another node may lead, and this one answers a read from its own state */
  :: atomic { !up && now < validUntil -> assert(false) }
  :: now == T_MAX -> break
  od
}
