export type { PostgresAgentConfig } from './agent-config.ts'
export type { AgentStatus } from './agent-status.ts'
export { PostgresAgent } from './postgres-agent.ts'
/** @internal */
export { rejoin } from './proof/boots.ts'
/** @internal */
export { recopy, standbyCopies } from './proof/recopy.ts'
/** @internal */
export type { StandbyCopy } from './proof/recopy.ts'
/** @internal */
export { shardsOfTenant } from './tenant-shards.ts'
