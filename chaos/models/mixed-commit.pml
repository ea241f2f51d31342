/*
 * mixed-commit: a transaction writes a tenant at its origin and global rows at the home (docs/internals/mixed-transactions.md).
 * Transitions are those of postgres/mixed/two-phase (coordinate, resolve) and of the steps freeze-fence and list-lost.
 *
 * Invariant: without a takeover, both halves commit or neither. An acknowledged commit has both, from before any takeover.
 * Once the lists of lost transactions are complete, they have each missing half once, and nothing else.
 * Modelled: the origin's agent may die between any two steps. Its calls to the home may arrive at any later time, or never.
 * The transaction may abort at any time, as in a crash. The tenant and the home may each move, or be taken over.
 * Bounds: 1 transaction, 2 attempts to prepare, 1 change of owner on each side.
 *
 * mutant NO_VOTE        the transaction commits before the home has prepared
 * mutant NO_LOCK        a running transaction counts as rolled back, because its decision row is not visible
 * mutant TIMEOUT        the home rolls back when the origin does not answer
 * mutant NO_RECEIPT     the origin takes a prepared transaction that is gone as committed
 * mutant NO_LEASE       a commit at a home that was taken over is acknowledged
 * mutant MOVE_TENANT    a planned move of the tenant does not wait for the outcome
 * mutant MOVE_HOME      a planned move of the home does not wait for prepared transactions
 * mutant LIST_ORIGIN    the former origin completes its list before the outcome
 * mutant LIST_HOME      the former home completes its list while a transaction is prepared
 */
#define ATTEMPTS 2
#define REFUSED (ATTEMPTS + 1)

mtype = { running, committed, aborted, unsure, lost, here, moved, taken };

mtype txn = running, outcome, tenant = here, home = here;
byte attempts, vote, prepared;     /* attempts count from 1; 0: none */
bool preparing[ATTEMPTS + 1];      /* calls on their way to the home */
mtype finishing;
bool receipt, isLate;              /* the home has committed; it did so after its takeover */
bool hasTenant, hasGlobal;         /* the present owner has this half */
bool originListed, homeListed;     /* the list of the former owner is complete */
byte listedTenant, listedGlobal;

#ifdef NO_LOCK
#define HAS_ENDED true
#else
#define HAS_ENDED (txn != running)
#endif
#define DECISION(gid) (txn == committed && vote == gid -> committed : aborted)
/* awaitMixedCommits waits only for the present home. */
#define UNFINISHED (txn == committed && !outcome && home == here)

inline endPrepared(gid, how) {
  if
  :: prepared == gid && how == committed -> prepared = 0; receipt = true; hasGlobal = home == here; isLate = home != here
  :: prepared == gid && how != committed -> prepared = 0
  :: else
  fi
}

active proctype transaction() {
  if
#ifdef NO_VOTE
  :: atomic { tenant == here -> txn = committed; hasTenant = true }
#else
  :: atomic { tenant == here && vote && vote != REFUSED -> txn = committed; hasTenant = true }
#endif
  :: txn = aborted
  fi
}

active proctype coordinate() {
  byte gid; mtype decision, result;
end: do
  /* The agent dies, or a call fails. */
  :: atomic { gid = 0; decision = 0; result = 0 }
  /* prepare, storeVote */
  :: atomic { !vote && !gid && attempts < ATTEMPTS -> attempts++; preparing[attempts] = true }
  :: atomic { !vote && prepared == attempts -> gid = prepared }
  :: atomic { !vote -> vote = (gid -> gid : REFUSED); gid = 0 }
  :: atomic { vote == REFUSED -> outcome = aborted }
  /* decision, finish, storeOutcome */
  :: atomic { vote && vote != REFUSED && !outcome && HAS_ENDED -> decision = DECISION(vote) }
  :: atomic { decision == aborted && !outcome -> outcome = aborted }
  :: atomic { decision -> finishing = decision }
  :: atomic { decision == committed -> endPrepared(vote, committed);
       if
#ifndef NO_RECEIPT
       :: !receipt -> result = lost
#endif
#ifndef NO_LEASE
       :: receipt && home != here -> result = unsure
#endif
       :: else -> result = committed
       fi }
  :: atomic { result && !outcome -> outcome = result; listedGlobal = listedGlobal + (result == lost) }
  od
}

/* The fence refuses at a former home, and the receipt's key lets only one attempt through. */
#define ARRIVES(gid) preparing[gid] && home == here && !prepared && !receipt -> preparing[gid] = false; prepared = gid

active proctype network() {
end: do
  :: atomic { ARRIVES(1) }
  :: atomic { ARRIVES(2) }
  :: atomic { finishing -> endPrepared(vote, finishing); finishing = 0 }
  od
}

active proctype resolve() {
  byte gid; mtype decision;
end: do
  :: atomic { prepared -> gid = prepared; decision = 0 }
  :: atomic { gid && HAS_ENDED -> decision = DECISION(gid) }
#ifdef TIMEOUT
  :: atomic { gid -> decision = aborted }
#else
  :: atomic { gid && tenant != here -> decision = aborted }
#endif
  :: atomic { decision -> endPrepared(gid, decision); gid = 0; decision = 0 }
  od
}

active proctype owners() {
end: do
#ifdef MOVE_TENANT
  :: atomic { tenant == here && txn != running -> tenant = moved }
#else
  :: atomic { tenant == here && txn != running && !UNFINISHED -> tenant = moved }
#endif
#ifdef MOVE_HOME
  :: atomic { home == here -> home = moved }
#else
  :: atomic { home == here && !prepared -> home = moved }
#endif
  /* The standby may lack the last commits. */
  :: atomic { tenant == here -> tenant = taken; if :: hasTenant = false :: skip fi }
  :: atomic { home == here -> home = taken; if :: hasGlobal = false :: skip fi }
#ifdef LIST_ORIGIN
  :: atomic { tenant == taken && txn != running ->
#else
  :: atomic { tenant == taken && txn != running && !UNFINISHED ->
#endif
       originListed = true; listedTenant = txn == committed && !hasTenant }
#ifdef LIST_HOME
  :: atomic { home == taken && !homeListed ->
#else
  :: atomic { home == taken && !homeListed && !prepared ->
#endif
       homeListed = true; listedGlobal = listedGlobal + (receipt && !hasGlobal) }
  od
}

/* If both owners have changed, the origin's entry may come after its list. */
#define COMPLETE (!prepared && (tenant != taken || originListed) && (home != taken || homeListed) \
  && (outcome || tenant == here || home == here))

active proctype invariant() {
  atomic {
    assert(!receipt || txn == committed);
    assert(outcome != committed || (receipt && !isLate));
    assert(tenant == taken || home == taken || prepared || hasTenant == hasGlobal);
    assert(!COMPLETE || (hasTenant + listedTenant == (txn == committed) && hasGlobal + listedGlobal == (txn == committed)))
  }
}
