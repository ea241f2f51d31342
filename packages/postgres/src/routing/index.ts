// The rules for where a statement runs, and the names of their reasons. Only Meridian's own packages use them.

/** @internal */
export { reasonDetail, reasonIn } from '../db/refusal-text.ts'
/** @internal */
export type { RefusalText } from '../db/refusal-text.ts'
/** @internal */
export { refusal, REFUSALS, ROUTES } from './reasons.ts'
/** @internal */
export type { Refusal, RefusalName, RouteName } from './reasons.ts'
