import { readChecks, readInstallation, switchChecks } from '@meridian/postgres'
import { counted, MeridianError } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'

export interface ReadChecksOptions extends DatabaseOptions {
  readonly on?: boolean
  readonly off?: boolean
}

export async function runReadChecks(
  context: CommandContext,
  named: readonly string[],
  options: ReadChecksOptions,
): Promise<void> {
  const { on = false, off = false } = options
  if (on && off) throw new MeridianError('INVALID_ARGUMENT', 'give only one of --on and --off')
  await withDatabases(context, named, options, async (all) => {
    for (const [name, db] of all) {
      await readInstallation(db)
      if (on && (await readChecks(db)).hasOldAgent)
        throw new MeridianError(
          'VERSION_MISMATCH',
          `the agent of ${name} is of an earlier release. Upgrade all agents first`,
        )
    }
    if (on || off) for (const db of all.values()) await switchChecks(db, on)
    const databases = await Promise.all(
      [...all].map(async ([database, db]) => {
        const { isOn, checksNamed, unchecked } = await readChecks(db)
        return { database, isOn, checksNamed, unchecked }
      }),
    )
    context.terminal.show(
      () => ({ databases }),
      () =>
        databases.map(({ database, isOn, checksNamed, unchecked }) =>
          printable(
            checksNamed
              ? `${database}: the checks are on.`
              : `${database}: the checks are off${isOn ? ' for sessions that name a tenant' : ''}. They would have delayed, rerouted or refused ${counted(unchecked, 'statement')}.`,
          ),
        ),
    )
  })
}
