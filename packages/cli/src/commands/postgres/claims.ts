// `meridian postgres claims` shows or changes which unique indexes are claimed. An index without the tenant column, such as one
// on `email`, sees only the rows of its own database. So for each value of a claimed index, a hash (the claim) is stored at the
// home, the region that writes global rows, which refuses a duplicate from any region. An index is "filling" until the agent of
// the database has claimed its existing values, and "exempt" if it is left unclaimed on purpose.
import {
  readClaimSettings,
  readClaimStates,
  readInstallation,
  readSkippedIndexes,
  switchClaims,
  withChoices,
} from '@meridian/postgres'
import type { ClaimState, Database } from '@meridian/postgres'
import { MeridianError, shellWord } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'
import { skippedIndexLines } from './skipped-index-lines.ts'

export interface ClaimsOptions extends DatabaseOptions {
  readonly on?: boolean
  readonly off?: boolean
  readonly exempt?: readonly string[]
  readonly include?: readonly string[]
}

const TEXTS: Readonly<Record<ClaimState['state'], string>> = {
  claimed: 'is claimed',
  filling: 'is being filled by the agent. If that lasts, see meridian status',
  exempt: 'is exempt',
  off: 'is not protected: claims are off',
  unprotected: 'is not protected',
}

export async function runClaims(
  context: CommandContext,
  named: readonly string[],
  options: ClaimsOptions,
): Promise<void> {
  const { on, off, exempt, include } = options
  if (on && off) throw new MeridianError('INVALID_ARGUMENT', 'give only one of --on and --off')
  await withDatabases(context, named, options, async (all) => {
    // The keyspace is the databases' common name, such as `shop`. `readInstallation` also refuses one where Meridian is missing.
    let keyspace = ''
    for (const db of all.values()) ({ keyspace } = await readInstallation(db))
    if (on || off || exempt || include) await change([...all.values()], options)
    const databases = await Promise.all(
      [...all].map(async ([database, db]) => ({
        database,
        isOn: (await readClaimSettings(db))?.isOn === true,
        indexes: await readClaimStates(db),
        // The unique indexes that never get claims, such as those that include the tenant column.
        skippedIndexes: await readSkippedIndexes(db),
      })),
    )
    const settings = await Promise.all([...all.values()].map(readClaimSettings))
    // Random UUIDs do not collide, so newer keyspaces exempt primary keys of type uuid by default. Only they have the setting
    // `includedUuidKeys`, which lists the keys that are claimed nevertheless, and may be empty.
    const hasUuidDefault = settings.some((each) => each?.includedUuidKeys !== undefined)
    context.terminal.show(
      () => ({ databases }),
      () => [
        ...databases
          .flatMap(({ database, isOn, indexes }) => [
            `${database}: claims are ${isOn ? 'on' : 'off'}.${indexes.length === 0 ? ' No index needs them.' : ''}`,
            ...indexes.map(
              ({ index, state, reason }) => `  ${index} ${TEXTS[state]}${reason === null ? '' : `: ${reason}`}`,
            ),
          ])
          .map((line) => printable(line)),
        ...skippedIndexLines(
          context.terminal.layout,
          databases.flatMap(({ skippedIndexes }) => skippedIndexes),
        ),
        ...(hasUuidDefault
          ? []
          : uuidAdvice(
              keyspace,
              databases.flatMap(({ indexes }) => indexes),
            )),
      ],
    )
  })
}

/** Advises to exempt the primary keys of type uuid, in a keyspace that claims them by default. */
function uuidAdvice(keyspace: string, states: readonly ClaimState[]): string[] {
  const keys = states.filter(({ state, isUuidKey }) => isUuidKey && (state === 'claimed' || state === 'filling'))
  if (keys.length === 0) return []
  const names = [...new Set(keys.map(({ index }) => shellWord(index)))].join(' ')
  return [
    'Away from the home, each insert with a claimed UUID primary key waits for the home. If these UUIDs are random, run:',
    printable(`  meridian postgres claims ${keyspace} --exempt ${names}`),
  ]
}

/**
 * Merges the stored settings of all databases, applies the options, and stores the result in each. So the databases end up with
 * the same settings even if an earlier run was interrupted. `wasOn` records that claims are on, or ever have been, because their
 * table is replicated from then on.
 */
async function change(all: readonly Database[], { on, off, exempt = [], include = [] }: ClaimsOptions): Promise<void> {
  const before = (await Promise.all(all.map(readClaimSettings))).filter((each) => each !== undefined)
  const states = (await Promise.all(all.map(readClaimStates))).flat()
  // An index that replaces an exempt one inherits its exemption, which the stored settings may not name yet. An index that is
  // exempt only by default has a `reason`, and is not added to the stored list.
  const inherited = states
    .filter(({ state, reason }) => state === 'exempt' && reason === null)
    .map(({ index }) => index)
  const exempted = [...before.flatMap((each) => each.exempt), ...inherited]
  const known = new Set([...exempted, ...states.map(({ index }) => index)])
  const unknown = [...exempt, ...include].find((index) => !known.has(index))
  if (unknown !== undefined)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${unknown} is not an index that needs claims. Without options, this command lists them`,
    )
  const isOn = on === true || (!off && before.some((each) => each.isOn))
  const hadClaims = before.some(({ wasOn }) => wasOn)
  // UUID primary keys become exempt by default only if the keyspace has never had claims. Otherwise it keeps its default.
  const hasUuidDefault = !hadClaims || before.some((each) => each.includedUuidKeys !== undefined)
  const includedUuidKeys = before.flatMap((each) => each.includedUuidKeys ?? [])
  // Each choice replaces an earlier one for the same index. If both options name an index, `--include` wins.
  const settings = withChoices(
    { isOn, wasOn: isOn || hadClaims, exempt: exempted, ...(hasUuidDefault && { includedUuidKeys }) },
    { exempt: exempt.filter((index) => !include.includes(index)), include },
  )
  for (const db of all) await switchClaims(db, settings)
}
