// The entry point of the rules by which the proxy decides in which region's database a statement runs, or why it is refused.
// `route` makes that decision from the `Facts` about a session. `REFUSALS` and `ROUTES` have the stable names of its reasons.
// Only Meridian's own packages use these exports.

/** @internal */
export { reasonDetail, reasonIn } from '../db/refusal-text.ts'
/** @internal */
export type { RefusalText } from '../db/refusal-text.ts'
/** @internal */
export { refusal, REFUSALS, ROUTES } from './reasons.ts'
/** @internal */
export type { Refusal, RefusalName, RouteName } from './reasons.ts'
/** @internal */
export { route } from './route.ts'
/** @internal */
export { areChecksOn } from './facts.ts'
/** @internal */
export type { Facts, Holder, Owned, ProbeExtent } from './facts.ts'
/** @internal */
export type { Ask, Go, Route } from './outcomes.ts'
/** @internal */
export { mayReadGlobalRows } from './global-rows.ts'
/** @internal */
export { usesOf } from './per-database.ts'
/** @internal */
export { staysForGlobalWrite } from './pinning.ts'
