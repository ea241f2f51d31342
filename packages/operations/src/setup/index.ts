// The decisions of `meridian init` (found a cluster), `join` (add a machine) and `machine restore` (replace a lost one): which
// steps a machine needs, and in which order. The commands in packages/cli/src/commands/cluster gather the facts, and supply the
// code of each step. The tag above each export says that it is no public API, and may change in any release.
/** @internal */
export { joinerOf, siteBeside } from './joiner.ts'
/** @internal */
export type { MachineAddress } from './joiner.ts'
/** @internal */
export { planInit } from './plan-init.ts'
/** @internal */
export type { InitActions } from './plan-init.ts'
/** @internal */
export { planJoin } from './plan-join.ts'
/** @internal */
export type { JoinActions, JoinFacts } from './plan-join.ts'
/** @internal */
export { hasDatabase, neighboursOf } from './sites.ts'
/** @internal */
export { runSteps } from './steps.ts'
/** @internal */
export { describeSuccession, hadWholeStore, hasLostMajority, survivingMembers } from './successor.ts'
