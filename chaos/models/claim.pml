/*
 * claim: one unique value, written by two tenants of an origin and by a tenant of the home (docs/internals/mixed-transactions.md).
 * Transitions are those of postgres/stored/claims/write-sql (record_claim, merge_claim, write_claim).
 *
 * Invariant: two databases never have the value together. The origin is refused only if the home's tenant has the claim.
 * While nothing is prepared, the claim names exactly the tenant that has the value.
 * Modelled: no commit waits for the origin's copy of the claim, which may be of any age. The origin's own unique index lets one
 * transaction at a time write the value, but the next may reach the home while the one before is still prepared there.
 * Bounds: 4 transactions at the origin, 2 at the home. Faults and changes of owners are in mixed-commit.
 *
 * mutant BY_STAMP       the home demands that the origin's copy was current
 * mutant ANY_TENANT     the home replaces the claim of any tenant
 * mutant COPY_ONLY      the home replaces only the claim of the tenant in the origin's copy, and not that of a writer
 * mutant SKIP_UNSEEN    the origin does not free a claim that its copy lacks
 * mutant SKIP_FOREIGN   the origin does not free a claim for which its copy names another database's tenant
 * mutant NO_WAIT        a delete at the home does not wait for a prepared insert, which it cannot see
 */
#define AT_ORIGIN 4
#define AT_HOME 2
#define THIRD 3                    /* the tenant of the home. 1 and 2 are those of the origin, and 0 is nobody */

mtype = { running, committed, aborted };

byte row;                          /* the tenant that has the value at the origin */
bool hasThird;
byte versions[AT_ORIGIN + AT_HOME + 1], latest, copied;
mtype prepared;                    /* the state of the origin's transaction, while its claim is prepared */
byte preparedClaim;

#define CLAIM versions[latest]

inline store(tenant) { latest++; versions[latest] = tenant }

active proctype origin() {
  byte count, wanted, seen; bool isPrepared;
  do
  :: count == AT_ORIGIN -> break
  :: count < AT_ORIGIN ->
     /* record_claim */
     atomic { count++; seen = copied; isPrepared = false;
       if :: row != 0 -> wanted = 0 :: row != 1 -> wanted = 1 :: row != 2 -> wanted = 2 fi }
     if
     :: versions[seen] == THIRD && wanted
#ifdef SKIP_UNSEEN
     :: versions[seen] == 0 && !wanted -> row = 0
#endif
#ifdef NO_WAIT
     :: atomic { prepared && !CLAIM && !wanted -> row = 0 }
#endif
#ifdef SKIP_FOREIGN
     :: versions[seen] == THIRD && !wanted -> row = 0
#endif
     /* merge_claim */
     :: atomic { (versions[seen] != THIRD || !wanted) && !prepared ->
          if
#if defined(BY_STAMP)
          :: seen == latest
#elif defined(ANY_TENANT)
          :: true
#elif defined(COPY_ONLY)
          :: !CLAIM || CLAIM == versions[seen]
#else
          :: !CLAIM || (CLAIM == versions[seen] && CLAIM != THIRD) || CLAIM == row || CLAIM == wanted
#endif
             -> prepared = running; preparedClaim = wanted; isPrepared = true
          :: else -> assert(CLAIM == THIRD)
          fi }
        if
        :: atomic { isPrepared -> row = wanted; prepared = committed }
        :: atomic { isPrepared -> prepared = aborted }
        :: !isPrepared
        fi
     fi
  od
}

active proctype agentAndStream() {
end: do
  :: atomic { prepared == committed -> store(preparedClaim); prepared = 0 }
  :: atomic { prepared == aborted -> prepared = 0 }
  :: atomic { copied < latest -> copied++ }
  od
}

/* write_claim */
active proctype home() {
end_take: atomic { !prepared && !CLAIM -> store(THIRD); hasThird = true }
end_free: atomic { !prepared -> store(0); hasThird = false }
}

active proctype invariant() {
  atomic {
    assert(!row || !hasThird);
    assert(prepared || CLAIM == (hasThird -> THIRD : row))
  }
}
