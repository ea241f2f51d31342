import type { Command } from 'commander'
import { addBackupCommand } from './commands/backup/commands.ts'
import { addCertsCommand } from './commands/certs/commands.ts'
import { addClusterCommands } from './commands/cluster/commands.ts'
import { addConfigCommand } from './commands/config/commands.ts'
import { addFenceCheckCommand } from './commands/node/fence-check.ts'
import { addGlobalCommand } from './commands/backup/global.ts'
import { addNodeCheckCommand } from './commands/node/check.ts'
import { addRegionCommands } from './commands/region/machine-commands.ts'
import { addSupportBundleCommand } from './commands/support-bundle/commands.ts'
import { addTaxPlanCommand } from './commands/tax/plan-command.ts'

/**
 * Adds the commands that read or write files of this machine. Call it after `addClientCommands`.
 *
 * @param main the program that runs servers and nodes
 */
export function addMachineCommands(program: Command, main: string): void {
  addClusterCommands(program, main)
  addRegionCommands(program, main)
  addConfigCommand(program)
  addCertsCommand(program)
  addBackupCommand(program)
  addGlobalCommand(program)
  addTaxPlanCommand(program)
  addSupportBundleCommand(program, main)
  addFenceCheckCommand(program)
  addNodeCheckCommand(program)
}
