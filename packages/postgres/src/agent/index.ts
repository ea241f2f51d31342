// The agent, which is the process that manages one database, and the repair and emergency operations that the CLI
// offers.

export type { PostgresAgentConfig } from './agent-config.ts'
export type { AgentStatus } from './agent-status.ts'
export { PostgresAgent } from './postgres-agent.ts'
export { RestoredDatabases } from './rejoin-all.ts'
export { rejoin } from '../streams/proof/boots.ts'
export { recopy, standbyCopies } from '../streams/proof/recopy.ts'
export type { StandbyCopy } from '../streams/proof/recopy.ts'
export { shardsOfTenant } from './tenant-shards.ts'
export { forceClose, forceOpen } from '../emergency/force-open.ts'
export type { ForcedOpen } from '../emergency/force-open.ts'
