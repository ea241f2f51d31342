// The decisions of `meridian init` (found a cluster), `join` (add a machine) and `machine restore` (replace a lost one): which
// steps a machine needs, and in which order. The commands in packages/cli/src/commands/cluster gather the facts, and supply the
// code of each step. The tag above each export says that it is no public API, and may change in any release.
export { joinerOf, siteBeside } from './joiner.ts'
export type { MachineAddress } from './joiner.ts'
export { planInit } from './plan-init.ts'
export type { InitActions } from './plan-init.ts'
export { planJoin } from './plan-join.ts'
export type { JoinActions, JoinFacts } from './plan-join.ts'
export { hasDatabase, neighboursOf } from './sites.ts'
export { runSteps } from './steps.ts'
export { describeSuccession, hadWholeStore, hasLostMajority, survivingMembers } from './successor.ts'
