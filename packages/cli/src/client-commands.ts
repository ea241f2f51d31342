import type { Command } from 'commander'
import { addAccess, addWhoami } from './commands/access/commands.ts'
import { addApply } from './commands/apply/commands.ts'
import { addAudit } from './commands/audit/commands.ts'
import { addCompletion } from './commands/about/completion.ts'
import { addConsole } from './commands/console/commands.ts'
import { addContext } from './commands/context/commands.ts'
import { addErrors } from './commands/about/errors.ts'
import { addEvents } from './commands/events/events.ts'
import { addExplain } from './commands/audit/explain.ts'
import { addGet } from './commands/rows/get.ts'
import { addHelp } from './commands/about/help.ts'
import { addHome } from './commands/tenant/home.ts'
import { addKeyspace } from './commands/keyspace/commands.ts'
import { addLaggards } from './commands/map/laggards.ts'
import { addLeader } from './commands/tax/leader.ts'
import { addLogin } from './commands/access/login.ts'
import { addNode } from './commands/node/commands.ts'
import { addOps } from './commands/ops/commands.ts'
import { addOutage } from './commands/outage/commands.ts'
import { addParameters } from './commands/parameters/commands.ts'
import { addPlacement } from './commands/placement/commands.ts'
import { addQuarantine } from './commands/quarantine/commands.ts'
import { addRange } from './commands/range/commands.ts'
import { addRebalance } from './commands/shard/rebalance.ts'
import { addRegion } from './commands/region/commands.ts'
import { addReplication } from './commands/replication/commands.ts'
import { addResidency } from './commands/keyspace/residency.ts'
import { addRollout } from './commands/rollout/commands.ts'
import { addRoute } from './commands/map/route.ts'
import { addRtt } from './commands/tax/rtt.ts'
import { addScan } from './commands/rows/scan.ts'
import { addShard } from './commands/shard/commands.ts'
import { addStatus } from './commands/status/commands.ts'
import { addTakeovers } from './commands/outage/takeovers.ts'
import { addTax } from './commands/tax/commands.ts'
import { addTenant } from './commands/tenant/commands.ts'
import { addUpgrade } from './commands/upgrade/commands.ts'
import { addVersion } from './commands/about/version.ts'
import { addTopology } from './commands/topology/commands.ts'
import { addWait } from './commands/map/wait.ts'
import { addWatch } from './commands/map/watch.ts'
import { addWebhooks } from './commands/events/webhooks.ts'
import { addDelete, addPut } from './commands/rows/write.ts'
import type { OpenBucket } from './commands/audit/export-place.ts'
import { readIntegerKeys } from './input/integer-keys.ts'

/** Adds the commands that talk to a running world. @param openBucket without it, audit logs go to folders only */
export function addClientCommands(program: Command, openBucket?: OpenBucket): void {
  readIntegerKeys(program)
  addStatus(program)
  addConsole(program)
  addKeyspace(program)
  addTenant(program)
  addHome(program)
  addRange(program)
  addApply(program)
  addParameters(program)
  addShard(program)
  addOps(program)
  addOutage(program)
  addRollout(program)
  addRegion(program)
  addTopology(program)
  addTakeovers(program)
  addNode(program)
  addReplication(program)
  addResidency(program)
  addRebalance(program)
  addPlacement(program)
  addExplain(program)
  addAudit(program, openBucket)
  addEvents(program)
  addWebhooks(program)
  addQuarantine(program)
  addRoute(program)
  addGet(program)
  addPut(program)
  addDelete(program)
  addScan(program)
  addWatch(program)
  addWait(program)
  addLaggards(program)
  addRtt(program)
  addTax(program)
  addLeader(program)
  addUpgrade(program)
  addAccess(program)
  addContext(program)
  addLogin(program)
  addWhoami(program)
  addErrors(program)
  addVersion(program)
  addCompletion(program)
  addHelp(program)
}
