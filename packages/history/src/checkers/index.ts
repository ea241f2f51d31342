/** @internal */
export { ALL_CHECKERS, checkerNamed, judgeAll } from './all-checkers.ts'
/** @internal */
export { checkAnswersInTurn } from './answers-in-turn.ts'
/** @internal */
export { verdictOf } from './checker.ts'
/** @internal */
export type { Checker, Judged } from './checker.ts'
/** @internal */
export { claim, claimsOn, judge, ON_STORES } from './claims.ts'
/** @internal */
export type { Claim, JudgedClaim } from './claims.ts'
/** @internal */
export { DeclaredLosses } from './declared-losses.ts'
/** @internal */
export { checkDeclaredRows } from './declared-rows.ts'
/** @internal */
export { FinalState, nameOf } from './final-state.ts'
/** @internal */
export { checkLinks } from './lab-sanity.ts'
/** @internal */
export { SEARCH_LIMITS } from './linearizability/judge-register.ts'
/** @internal */
export { exportForPorcupine } from './linearizability/porcupine-export.ts'
/** @internal */
export { BOUNDS } from './liveness/bounds.ts'
/** @internal */
export { livenessCheckers } from './liveness/liveness-checkers.ts'
/** @internal */
export { MAP_CHECKERS } from './map-checkers.ts'
/** @internal */
export { nameOfRequest } from './operations.ts'
/** @internal */
export { checkCounts } from './read-back.ts'
/** @internal */
export { NS_PER_MS } from './run-facts.ts'
/** @internal */
export { SENT_AGAIN } from './sent-again.ts'
/** @internal */
export { shardPartsOf } from './shard-parts.ts'
/** @internal */
export { checkFenced, checkLostList, checkSums, checkTakenOver, checkTransfers, checkVerified } from './transactions.ts'
/** @internal */
export { Findings } from './verdict.ts'
/** @internal */
export type { Verdict } from './verdict.ts'
