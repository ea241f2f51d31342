// Forecasts of what a move or a restriction of tenants would do to an application's statements. Only Meridian's own packages
// use them.

/** @internal */
export { forecast } from './forecast.ts'
/** @internal */
export type { Forecast, RankedStatement } from './forecast.ts'
/** @internal */
export { SeenStatements, shownText } from './seen.ts'
/** @internal */
export { TransactionNeeds } from './transaction-needs.ts'
/** @internal */
export type { Crossed } from './seen.ts'
