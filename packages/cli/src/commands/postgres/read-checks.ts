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
    for (const db of all.values()) await readInstallation(db)
    if (on || off) for (const db of all.values()) await switchChecks(db, on)
    const databases = await Promise.all(
      [...all].map(async ([database, db]) => ({ database, ...(await readChecks(db)) })),
    )
    context.terminal.show(
      () => ({ databases }),
      () =>
        databases.map(({ database, isOn, unchecked }) =>
          printable(
            isOn
              ? `${database}: the checks are on.`
              : `${database}: the checks are off. They would have delayed, rerouted or refused ${counted(unchecked, 'statement')}.`,
          ),
        ),
    )
  })
}
