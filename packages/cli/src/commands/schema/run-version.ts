// `meridian schema run` lets a migration tool, such as Prisma, change all databases of a keyspace (one application's tenants)
// directly. This file records the result in the control plane as a new schema version. A rollout distributes a version to the
// agents, which each manage one database. Its first stage, the check, asks each agent whether it can apply the version.
//
// While the tool runs, no tenant may move, and no other rollout may begin. A running rollout prevents both, but the new tables
// are known only when the tool has ended. So there are two rollouts:
// 1. `begin` starts a placeholder, which has only the check. The agents delay their answers while the `MigrationLogin` (the
//    command's sessions in all databases) holds an advisory lock. So the placeholder also ends if the command dies.
// 2. When the tool has exited, the caller releases that lock with `login.release()`, and calls `end`. That waits for the
//    placeholder to end, and then rolls out the real version.
import type { MeridianClient } from '@meridian/client'
import { baselineOf } from '@meridian/postgres/migrations'
import type { FoundSchema, MigrationLogin, Plan } from '@meridian/postgres/migrations'
import { isMeridianError, MeridianError, operationId } from '@meridian/topology'
import type { KeyspaceName, Version } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { isUnderWay } from '../rollout/print.ts'
import type { CommandContext } from '../../program/program.ts'
import { Terminal } from '../../program/terminal.ts'
import { callOptions } from '../../change/range-results.ts'
import { policyOf } from '../rollout/options.ts'
import { readPresent, rollOut } from './rollout.ts'
import type { Present } from './rollout.ts'

/** How the description of a version from `schema run` begins. */
export const RUN = 'schema run'
const POLL_EVERY_MS = 100
/** How long a rollout waits for a running transfer of tenants to another region, ms. */
const BUSY_MS_MAX = 30_000

/** The schema version that one `schema run` makes. */
export class RunVersion {
  readonly #context: CommandContext
  /** The context with a terminal that prints nothing, so that a rollout's progress is not mixed into the tool's output. */
  readonly #quiet: CommandContext
  /** The keyspace's schema version and rollout, as last read from the control plane. */
  #present: Present
  /** The operation id of the check-only rollout that `begin` has started. */
  #check: string | undefined

  private constructor(context: CommandContext, present: Present) {
    const nowhere = { write: (): void => {} }
    this.#context = context
    this.#quiet = { ...context, terminal: new Terminal({ stdout: nowhere, stderr: nowhere }, context.options) }
    this.#present = present
  }

  /** @throws MeridianError REGION_BUSY during a rollout */
  static async open(context: CommandContext, client: MeridianClient, keyspace: KeyspaceName): Promise<RunVersion> {
    const present = await readPresent(context, client, keyspace)
    const { rollout } = present
    // A rollout that has ended in the stage `active` was aborted after its version took effect, and must be finished first.
    if (rollout !== undefined && (isUnderWay(rollout) || rollout.stage === 'active'))
      throw new MeridianError(
        'REGION_BUSY',
        `the schema of ${keyspace} is being changed by another \`schema run\` or a rollout. That must end first: meridian schema status ${keyspace}`,
      )
    return new RunVersion(context, present)
  }

  /**
   * Runs before the tool's first change. A keyspace without a version first gets a baseline: a version that only records the
   * existing tables.
   *
   * @param hold takes the advisory lock that makes the agents' checks wait
   * @param found the tables that the databases have before the tool's changes
   */
  async begin(hold: () => Promise<void>, found: FoundSchema): Promise<void> {
    const { schema } = found
    if ((await this.#refresh()).number === 0) {
      await this.#rollOut(baselineOf(schema, []), found, false)
      await this.#refresh()
    }
    await hold()
    // `baselineOf` builds a version without steps, from the existing tables and the list of migration files applied so far.
    const version = { ...baselineOf(schema, this.#present.state.files), label: this.#label, description: RUN }
    this.#check = (await this.#rollOut(version, found, true))?.operation
  }

  /**
   * Waits for the check to end, and makes a version of all committed changes, including those of an earlier run that died.
   *
   * @param login must have released its advisory lock, or the check does not end
   * @param program the tool's name, for the version's description
   * @returns the new version; undefined if nothing has changed
   */
  async end(login: MigrationLogin, program: string): Promise<Version | undefined> {
    const context = this.#context
    const { client, keyspace } = this.#present
    const isChecking = async (operation: string): Promise<boolean> =>
      !(await persistently(context, () => client.operations.get(operationId(operation), callOptions(context)))).ended
    const endMs = context.clock.nowMs() + 2 * BUSY_MS_MAX
    while (this.#check !== undefined && (await isChecking(this.#check))) {
      if (context.clock.nowMs() > endMs)
        throw new MeridianError(
          'UNAVAILABLE',
          `a database has not ended the migration. See: meridian schema status ${keyspace}`,
        )
      await context.clock.sleep(POLL_EVERY_MS, context.signal)
    }
    // Whether a database has committed a schema change that no version records yet.
    // Most runs have changed something, so the schema is read in the same round trip. Its failure matters only in that case.
    const reading = login.read()
    const [hasUnrecorded] = await Promise.all([login.hasUnrecorded(), this.#refresh(), reading.catch(() => {})])
    if (!hasUnrecorded) return undefined
    const found = await reading
    const version = {
      ...baselineOf(found.schema, this.#present.state.files),
      label: this.#label,
      description: `${RUN}: ${program}`,
      // A freeze is the pause of writes in which a migration transaction commits. Each database counts them, so an agent can
      // verify by this number that its database has all of the tool's changes.
      freezes: found.freezes,
    }
    return (await this.#rollOut(version, found, false))?.active
  }

  get #label(): string {
    return `run-${this.#present.state.version.number + 1}`
  }

  async #refresh(): Promise<Version> {
    this.#present = await readPresent(this.#context, this.#present.client, this.#present.keyspace)
    return this.#present.state.version
  }

  async #rollOut(
    version: Plan['version'],
    { schema, tablesDigest }: FoundSchema,
    checkOnly: boolean,
  ): ReturnType<typeof rollOut> {
    const { clock, signal, terminal } = this.#context
    // Hints are options of the rollout. `run`, with either value, keeps tenants from moving, and sends the version to all
    // regions at once. An agent normally compares its tables with the other databases. It skips that for the placeholder
    // (`hold`), or if its own tables have the hash in the hint `tables`.
    const hints = { run: checkOnly ? 'hold' : 'true', ...(tablesDigest !== undefined && { tables: tablesDigest }) }
    // `soak` is the wait between regions. The placeholder is not awaited here, because it lasts as long as the tool runs.
    const start = { policy: policyOf({ soak: '0' }), checkOnly, wait: !checkOnly, hints }
    for (const endMs = clock.nowMs() + BUSY_MS_MAX; ; await clock.sleep(5 * POLL_EVERY_MS, signal)) {
      try {
        return await rollOut(this.#quiet, this.#present, [{ version, schema }], start)
      } catch (error) {
        // RANGE_BUSY means that tenants are being transferred. Try again until that has ended.
        if (!isMeridianError(error, 'RANGE_BUSY') || clock.nowMs() > endMs) throw error
        terminal.progress(`waits: ${error.message}`)
      }
    }
  }
}
