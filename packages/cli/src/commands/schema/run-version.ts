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

/** How the description of such a version begins. */
export const RUN = 'schema run'
const POLL_EVERY_MS = 100
/** How long a transfer that runs is waited for, ms. */
const BUSY_MS_MAX = 30_000

/**
 * Makes a run of a migration tool a version. Its tables are known only at its end. Until then, a check of the next
 * version keeps transfers and other rollouts away. The agents end that check when the login is gone, however it went.
 */
export class RunVersion {
  readonly #context: CommandContext
  /** The tool's output must not be mixed with the stages of a rollout. */
  readonly #quiet: CommandContext
  #present: Present
  /** The operation of that check. */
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
    if (rollout !== undefined && (isUnderWay(rollout) || rollout.stage === 'active'))
      throw new MeridianError(
        'REGION_BUSY',
        `the schema of ${keyspace} is being changed by another \`schema run\` or a rollout. That must end first: meridian schema status ${keyspace}`,
      )
    return new RunVersion(context, present)
  }

  /** Before the first change. */
  async begin(hold: () => Promise<void>, found: FoundSchema): Promise<void> {
    const { schema } = found
    if ((await this.#refresh()).number === 0) {
      await this.#rollOut(baselineOf(schema, []), found, false)
      await this.#refresh()
    }
    await hold()
    const version = { ...baselineOf(schema, this.#present.state.files), label: this.#label, description: RUN }
    this.#check = (await this.#rollOut(version, found, true))?.operation
  }

  /** Also records what an earlier run has committed before it died. @returns the new version, if there is one */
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
    const [hasUnrecorded] = await Promise.all([login.hasUnrecorded(), this.#refresh()])
    if (!hasUnrecorded) return undefined
    const found = await login.read()
    const version = {
      ...baselineOf(found.schema, this.#present.state.files),
      label: this.#label,
      description: `${RUN}: ${program}`,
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
    // `run` keeps transfers away, and puts all regions into one wave. `needsNoCheck` explains what agents do with the values.
    const hints = { run: checkOnly ? 'hold' : 'true', ...(tablesDigest !== undefined && { tables: tablesDigest }) }
    const start = { policy: policyOf({ soak: '0' }), checkOnly, wait: !checkOnly, hints }
    for (const endMs = clock.nowMs() + BUSY_MS_MAX; ; await clock.sleep(5 * POLL_EVERY_MS, signal)) {
      try {
        return await rollOut(this.#quiet, this.#present, [{ version, schema }], start)
      } catch (error) {
        if (!isMeridianError(error, 'RANGE_BUSY') || clock.nowMs() > endMs) throw error
        terminal.progress(`waits: ${error.message}`)
      }
    }
  }
}
