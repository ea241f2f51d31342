import type { Command } from 'commander'
import { addAccess, addWhoami } from './commands/access.ts'
import { addApply } from './commands/apply.ts'
import { addAudit } from './commands/audit.ts'
import { addCompletion } from './commands/completion.ts'
import { addConsole } from './commands/console.ts'
import { addContext } from './commands/context.ts'
import { addErrors } from './commands/errors.ts'
import { addEvents } from './commands/events.ts'
import { addExplain } from './commands/explain.ts'
import { addGet } from './commands/get.ts'
import { addHelp } from './commands/help.ts'
import { addHome } from './commands/home.ts'
import { addKeyspace } from './commands/keyspace.ts'
import { addLaggards } from './commands/laggards.ts'
import { addLeader } from './commands/leader.ts'
import { addLogin } from './commands/login.ts'
import { addNode } from './commands/node.ts'
import { addOps } from './commands/ops.ts'
import { addOutage } from './commands/outage.ts'
import { addParameters } from './commands/parameters.ts'
import { addPlacement } from './commands/placement.ts'
import { addQuarantine } from './commands/quarantine.ts'
import { addRange } from './commands/range.ts'
import { addRebalance } from './commands/rebalance.ts'
import { addRegion } from './commands/region.ts'
import { addReplication } from './commands/replication.ts'
import { addResidency } from './commands/residency.ts'
import { addRollout } from './commands/rollout.ts'
import { addRoute } from './commands/route.ts'
import { addRtt } from './commands/rtt.ts'
import { addScan } from './commands/scan.ts'
import { addShard } from './commands/shard.ts'
import { addStatus } from './commands/status.ts'
import { addTakeovers } from './commands/takeovers.ts'
import { addTax } from './commands/tax.ts'
import { addTenant } from './commands/tenant/commands.ts'
import { addUpgrade } from './commands/upgrade.ts'
import { addVersion } from './commands/version.ts'
import { addWait } from './commands/wait.ts'
import { addWatch } from './commands/watch.ts'
import { addWebhooks } from './commands/webhooks.ts'
import { addDelete, addPut } from './commands/write.ts'
import type { OpenBucket } from './export-place.ts'
import { readIntegerKeys } from './integer-keys.ts'

/** Adds the commands that talk to a running world. @param openBucket without it, audit logs go to folders only */
export function addClientCommands(program: Command, openBucket?: OpenBucket): void {
  readIntegerKeys(program)
  program.commandsGroup('Talk to a running cluster:')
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
  program.commandsGroup('About this program:')
  addErrors(program)
  addVersion(program)
  addCompletion(program)
  addHelp(program)
  // Commands that other packages add get a heading from them.
  program.commandsGroup('Commands:')
}
