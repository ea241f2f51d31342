import { knownRegion, toWireJob } from '@meridian/global'
import type { ApplyParametersRequest, ApplyParametersResponse, RollBackParametersRequest } from '@meridian/protocol'
import type { Call } from '@meridian/rpc'
import {
  checkParameterSet,
  isRollingOut,
  makeParameterVersion,
  MeridianError,
  NO_VERSION,
  parameterSubject,
  parameterText,
  readParameterSet,
  Versions,
} from '@meridian/topology'
import type { ParameterSet } from '@meridian/topology'
import { askedBy } from '../jobs/job-request.ts'
import { badField } from '../request-fields.ts'
import { steered } from '../rollouts/handlers.ts'
import { startRollout } from '../rollouts/start-rollout.ts'
import type { RolloutParts } from '../rollouts/start-rollout.ts'
import { changesBetween, knownSet, newestOf, setAt } from './stored-sets.ts'

export type ParameterParts = RolloutParts & { readonly wallMs: () => number }

/** Makes the next version of a set, and begins its rollout. @param facts more for its manifest */
export async function applySet(
  parts: ParameterParts,
  request: Omit<ApplyParametersRequest, 'set'>,
  set: ParameterSet,
  call: Call,
  facts: Readonly<Record<string, string>> = {},
): Promise<ApplyParametersResponse> {
  const { globalView: view, ownership, rollouts, wallMs } = parts
  const { name, validateOnly, expectedVersion } = request
  const { signal } = call
  const subject = parameterSubject(name)
  checkParameterSet(set)
  const asked = validateOnly ? undefined : askedBy(request, call.caller)
  await ownership.catchUp(signal)
  const { versions } = rollouts.texts
  const earlier = asked && view.jobs.get(asked.operation)
  if (earlier !== undefined) {
    const { subject: its, digest = '' } = earlier.order
    const stored = its === subject ? await readParameterSet(versions, { digest }, signal) : undefined
    if (
      stored === undefined ||
      parameterText(stored) !== parameterText(set) ||
      earlier.subject.startsWith('check') !== request.checkOnly
    )
      throw new MeridianError(
        'OPERATION_REUSED',
        `operation id ${earlier.operation} was used before for another operation`,
      )
    const { number, parent } = await versions.version(digest, signal)
    const changes = changesBetween(await readParameterSet(versions, { digest: parent }, signal), set)
    return { operation: toWireJob(earlier), activeVersion: number - 1, version: number, changes }
  }

  const record = view.subjects.get(subject)
  const active = record?.active ?? NO_VERSION
  if (expectedVersion !== undefined && expectedVersion !== active.number)
    throw new MeridianError(
      'GENERATION_MISMATCH',
      `the active version of ${name} is ${active.number}, not ${expectedVersion}`,
    )
  const before = await readParameterSet(versions, active, signal)
  const answer = { operation: undefined, activeVersion: active.number, changes: changesBetween(before, set) }
  if (before !== undefined && parameterText(before) === parameterText(set) && !request.force && !isRollingOut(record))
    return { ...answer, version: active.number }
  // An earlier version may name a region that has been removed since.
  if (facts['restores'] === undefined) for (const region of Object.keys(set.regions)) knownRegion(parts, region)
  if (before !== undefined && before.audience !== set.audience)
    throw badField(
      'set.audience',
      `${name} is for ${before.audience === 'pool' ? 'a node pool' : 'an application'}, and that cannot change`,
    )
  // The audience of a set never changes, so this mistake would take the name from the pool.
  const isPool = view.regions
    .keys()
    .some((region) => [...(parts.nodesOf(region) ?? [])].some(({ pool }) => pool === name))
  if (set.audience === 'application' && before === undefined && isPool)
    throw badField('name', `${name} is a node pool. Write "pool: ${name}", or give the application's set another name`)

  const made = makeParameterVersion(name, active, set, {
    ...facts,
    ...asked,
    created: new Date(wallMs()).toISOString(),
  })
  if (!validateOnly) await rollouts.texts.put(made.texts, signal)
  const start = {
    ...request,
    kind: 'parameters',
    digest: made.version.digest,
    pool: set.audience === 'pool' ? name : undefined,
    oneStep: true,
    hints: {},
  }
  const unstored = new Versions(async (wanted, within) => ({
    texts: wanted.digests.includes(start.digest) ? made.texts : await rollouts.texts.get(wanted, within),
  }))
  const { operation } = await startRollout(parts, start, call, unstored)
  return { ...answer, operation, version: made.version.number }
}

export async function rollBackSet(
  parts: ParameterParts,
  request: RollBackParametersRequest,
  call: Call,
): Promise<ApplyParametersResponse> {
  const { name, toVersion, validateOnly, checkOnly, reason } = request
  const record = await knownSet(parts, name, call.signal)
  const at = async (number: number): Promise<ParameterSet> => (await setAt(parts, record, number, call.signal)).set
  const active = record.active.number
  if (toVersion !== undefined) {
    // Only the values go back. The clients of that time may be gone, or no longer trusted.
    const { values, regions } = await at(toVersion)
    const set = { ...(await at(active || toVersion)), values, regions }
    return applySet(parts, { ...request, force: false }, set, call, { restores: String(toVersion) })
  }
  if (!isRollingOut(record))
    throw new MeridianError(
      'ROLLOUT_STOPPED',
      `no rollout of ${name} is under way, and version ${active} is active. Name the version to go back to: ` +
        `meridian parameters rollback ${name} --to ${Math.max(0, active - 1)}`,
    )
  const changes = changesBetween(await at(newestOf(record).number), await at(active))
  const isDry = validateOnly || checkOnly
  const steering = { kind: 'parameters', name, rollout: record.operation, validateOnly: isDry, reason }
  await steered(parts, 'rollback', steering, call.signal)
  const job = isDry ? undefined : parts.globalView.jobs.get(record.operation)
  return { operation: job && toWireJob(job), activeVersion: active, version: active, changes }
}
