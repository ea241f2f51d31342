import type { MeridianClient } from '@meridian/client'
import { readState, storedVersion } from '@meridian/postgres/migrations'
import type { Plan, SchemaState } from '@meridian/postgres/migrations'
import { TextServiceDefinition } from '@meridian/protocol'
import type { Rollout, RolloutPolicy } from '@meridian/protocol'
import { digestOf, NO_VERSION, schemaSubject, Versions } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { mutate } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { callOptions } from '../../change/range-results.ts'
import { followRollout, putTexts, rolloutCalls } from '../rollout/options.ts'

/** The schema of a keyspace, as the cluster has it now. */
export interface Present {
  readonly keyspace: KeyspaceName
  readonly client: MeridianClient
  readonly versions: Versions
  /** Of the active version. */
  readonly state: SchemaState
  /** The last one. */
  readonly rollout: Rollout | undefined
}

export interface Start extends MutationOptions {
  readonly policy: RolloutPolicy
  readonly checkOnly: boolean
  readonly wait: boolean
  readonly hints?: Readonly<Record<string, string>>
}

export async function readPresent(
  context: CommandContext,
  client: MeridianClient,
  keyspace: KeyspaceName,
): Promise<Present> {
  const versions = new Versions((request) =>
    persistently(context, () => client.calls.of(TextServiceDefinition, callOptions(context)).getTexts(request)),
  )
  const { rollout } = await persistently(context, () =>
    rolloutCalls(context, client).getRollout({ kind: 'schema', name: keyspace, withRegions: false, local: false }),
  )
  const state = await readState(versions, rollout?.active ?? NO_VERSION, context.signal)
  return { keyspace, client, versions, state, rollout }
}

/** Stores these versions behind the active one, and rolls them out. Without any, it finishes the active one. */
export async function rollOut(
  context: CommandContext,
  { keyspace, client, versions, state }: Present,
  plans: readonly Pick<Plan, 'version' | 'schema'>[],
  start: Start,
): Promise<Rollout | undefined> {
  const author = { createdAt: context.now().toISOString(), createdBy: requester() }
  let { version } = state
  const stored = version.number === 0 ? {} : (await versions.version(version.digest, context.signal)).texts
  const known = new Set(Object.values(stored))
  const texts: Buffer[] = []
  for (const plan of plans) {
    const made = storedVersion(keyspace, version, plan, author)
    version = made.version
    for (const text of made.texts) if (known.size < known.add(digestOf(text)).size) texts.push(text)
  }
  await putTexts(context, client, texts)
  const request = {
    kind: 'schema',
    name: keyspace,
    digest: version.digest,
    policy: start.policy,
    oneStep: false,
    checkOnly: start.checkOnly,
    hints: { ...start.hints },
    validateOnly: false,
    reason: context.options.reason,
    requester: requester(),
  }
  const { result } = await mutate(context, start, (operation) =>
    persistently(context, () => rolloutCalls(context, client).startRollout({ ...request, operation })),
  )
  if (result.operation === undefined || !start.wait) return result.rollout
  return followRollout(context, client, schemaSubject(keyspace), result.operation.operation)
}
