// The entry point of the rules by which the proxy decides in which region's database a statement runs, or why it is refused.
// `route` makes that decision from the `Facts` about a session. `REFUSALS` and `ROUTES` have the stable names of its reasons.
// Only Meridian's own packages use these exports.

export { reasonDetail, reasonIn } from '../db/refusal-text.ts'
export type { RefusalText } from '../db/refusal-text.ts'
export { errorFields, HEADER_BYTES, message, packet } from '../db/wire-format.ts'
export { refusal, REFUSALS, ROUTES } from './reasons.ts'
export type { Refusal } from './reasons.ts'
export { route } from './route.ts'
export type { Facts, Holder, Owned, ProbeExtent } from './facts.ts'
export type { Ask, Go, Route } from './outcomes.ts'
export { mayReadGlobalRows } from './global-rows.ts'
export { usesOf } from './per-database.ts'
export { staysForGlobalWrite } from './pinning.ts'
