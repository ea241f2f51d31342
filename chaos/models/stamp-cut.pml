/*
 * stamp-cut: commits of G overtake each other while a backup is cut (packages/store/SPEC.md, "Stamps").
 * Transitions are those of stamped-writer (stamp, learn), stamped-store (watch) and stamp-cut (cutStore).
 *
 * Invariant (I31, I39): the stamp of G never falls, and a cut that has an event has its cause, in either tier.
 * Modelled: two servers of one region. Each commits to the region, then to G, then to the region; each commit is the cause of the
 * next. An answer of G may be lost. A third server cuts G, then the region. Wall clocks are arbitrary.
 * Bounds: wall clocks show 0, 2 or 4.
 *
 * mutant LOWERED         an overtaken commit writes its own stamp
 * mutant KEPT_IGNORED    a writer does not merge the stamp that its commit kept
 * mutant READ_BACK_ALONE after a lost answer, a writer reads its operation but not the stamp
 */
#define greater(a, b) (a > b -> a : b)

byte globalStamp, globalRevision, regionStamp;
byte cause[2], committedAt[2], effect[2];   /* stamps in the region, and the revision of G between them; 0: not yet */
byte cutStamp, cutRevision;

inline stamp(last) {
  if :: last = last + 1 :: last = greater(last + 1, 2) :: last = greater(last + 1, 4) fi
}
/* The region refuses a lower stamp, and the writer tries again above it. */
inline commitRegional(last) { last = greater(last, regionStamp); stamp(last); regionStamp = last }
inline commitGlobal(own) {
  before = globalStamp;
#ifdef LOWERED
  globalStamp = own;
#else
  globalStamp = greater(globalStamp, own);
#endif
  assert(globalStamp >= before);
  before = 0; globalRevision++
}

active [2] proctype writer() {
  byte last, kept, before;
  atomic { commitRegional(last); cause[_pid] = last }
  atomic { stamp(last) }
  atomic { commitGlobal(last); kept = globalStamp; committedAt[_pid] = globalRevision }
  atomic {
    if
#ifdef KEPT_IGNORED
    :: skip
#else
    :: last = greater(last, kept)
#endif
#ifdef READ_BACK_ALONE
    :: skip
#else
    :: last = greater(last, globalStamp)
#endif
    fi;
    kept = 0
  }
  atomic { commitRegional(last); effect[_pid] = last }
}

#define hasGlobal(w) (committedAt[w] > 0 && committedAt[w] <= cutRevision)
#define hasRegional(at) (at > 0 && at <= cutStamp)
#define isCausal(w) ((!hasRegional(effect[w]) || hasGlobal(w)) && (!hasGlobal(w) || hasRegional(cause[w])))

active proctype backup() {
  byte last, before;
  atomic { stamp(last) }
  atomic { commitGlobal(last); cutStamp = globalStamp; cutRevision = globalRevision; last = cutStamp }
  atomic { commitRegional(last) }
  assert(isCausal(0) && isCausal(1))
}
