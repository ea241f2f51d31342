/*
 * schema-gate: a version becomes active while leaders fail and the range is taken over (packages/topology/SPEC.md, T14).
 * Transitions are those of min-schema (fitToLead), schema-gate (uncoveredRanges, heirObjection) and schema-guard.
 *
 * Invariant (I36, I38): once a version is active, the range has no leader and no owner without it.
 * Modelled: one shard with three replicas in its owner region, and one in its standby region. The first try at version 1 may be
 * rolled back, and another version 1 follows. Controllers learn of the gate late. Each decision is made some time before its commit.
 * Bounds: one rollback, one takeover.
 *
 * mutant ACTIVE_ONLY        a controller demands of a leader only the active version that it knows of
 * mutant LEADER_ONLY        the gate asks for the leader, and not for a majority of the replicas
 * mutant LEADERLESS_COVERED the gate passes while a leader is being chosen
 * mutant UNGUARDED_GATE     the gate does not compare the ranges
 * mutant UNGUARDED_TAKEOVER a takeover does not compare the record of the rollout
 * mutant ANY_HEIR           a takeover does not ask what the standby has
 * mutant NUMBER_ONLY        versions are compared by their numbers, without their digests
 */
#define NOBODY 9
#define STANDBY 3

byte held[4];                    /* 0: no version. 1 and 2: the two digests of version 1                          */
byte next = 1, gated, known;    /* known: the active version in the view of the owner's controller               */
byte leader = 0, chosen = NOBODY;
bool isTaken, surveyed, takenAtSurvey, decided; byte gatedAtDecision;

#ifdef NUMBER_ONLY
#define meets(node, min) (min == 0 || held[node] > 0)
#else
#define meets(node, min) (min == 0 || held[node] == min)
#endif
#define common(min) (meets(0, min) + meets(1, min) + meets(2, min) >= 2)
#ifdef ACTIVE_ONLY
#define fitToLead(node) meets(node, known)
#else
#define fitToLead(node) (known > 0 -> meets(node, known) : ((!common(1) || meets(node, 1)) && (!common(2) || meets(node, 2))))
#endif
#ifdef LEADER_ONLY
#define hasMajority true
#else
#define hasMajority (isTaken -> meets(STANDBY, next) : common(next))
#endif
#ifdef LEADERLESS_COVERED
#define isLed (leader == NOBODY || meets(leader, next))
#else
#define isLed (leader != NOBODY && meets(leader, next))
#endif

inline reach(node) { held[node] != next -> held[node] = next }
inline choose(node) { !isTaken && leader == NOBODY && chosen == NOBODY && fitToLead(node) -> chosen = node }
inline rollBack() { gated == 0 && next == 1 -> next = 2; surveyed = false }
inline survey() { gated == 0 && isLed && hasMajority -> surveyed = true; takenAtSurvey = isTaken }
inline gate() {
#ifdef UNGUARDED_GATE
  surveyed ->
#else
  surveyed && takenAtSurvey == isTaken ->
#endif
  gated = next; surveyed = false
}
inline decideTakeover() {
#ifdef ANY_HEIR
  !isTaken ->
#else
  !isTaken && meets(STANDBY, gated) ->
#endif
  decided = true; gatedAtDecision = gated
}
inline takeOver() {
#ifdef UNGUARDED_TAKEOVER
  decided ->
#else
  decided && gatedAtDecision == gated ->
#endif
  decided = false; isTaken = true; leader = NOBODY; chosen = NOBODY; known = gated
}

active proctype Model() {
end:
  do
  :: atomic { reach(0) }
  :: atomic { reach(1) }
  :: atomic { reach(2) }
  :: atomic { reach(STANDBY) }
  :: atomic { leader != NOBODY -> leader = NOBODY }
  :: atomic { choose(0) }
  :: atomic { choose(1) }
  :: atomic { choose(2) }
  :: atomic { isTaken && leader == NOBODY && meets(STANDBY, known) -> chosen = STANDBY }
  :: atomic { chosen != NOBODY -> leader = chosen; chosen = NOBODY }
  :: atomic { known != gated -> known = gated }
  :: atomic { rollBack() }
  :: atomic { survey() }
  :: atomic { gate() }
  :: atomic { decideTakeover() }
  :: atomic { takeOver() }
  :: atomic { gated > 0 && leader != NOBODY && held[leader] != gated -> assert(false) }
  :: atomic { gated > 0 && isTaken && held[STANDBY] != gated -> assert(false) }
  od
}
