// The rules for where a statement runs, and the names of their reasons. Only Meridian's own packages use them.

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
export type { Facts, Owned, ProbeExtent } from './facts.ts'
/** @internal */
export type { Ask, Go, Route } from './outcomes.ts'
/** @internal */
export { usesOf } from './per-database.ts'
/** @internal */
export { staysForGlobalWrite } from './pinning.ts'
