// Forecasts of what a move or a restriction of tenants would do to an application's statements. Only Meridian's own packages
// use them.

export { forecast } from './forecast.ts'
export type { Forecast, RankedStatement } from './forecast.ts'
export { SeenStatements, shownText } from './seen.ts'
export { TransactionNeeds } from './transaction-needs.ts'
export type { Crossed } from './seen.ts'
