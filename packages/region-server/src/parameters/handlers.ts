import { fromWireParameters, toWireParameters } from '@meridian/protocol'
import type { ParameterServiceDefinition, ParameterTarget, RolloutTargetStatus } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { parseInForce } from '@meridian/topology'
import type { SubjectRecord } from '@meridian/topology'
import { rolloutHandlers } from '../rollouts/handlers.ts'
import { toWireRollout } from '../rollouts/wire-rollout.ts'
import { chosenUpTo, pageToken, readPageToken } from '../view/limits.ts'
import { applySet, rollBackSet } from './change-set.ts'
import type { ParameterParts } from './change-set.ts'
import { changesBetween, knownSet, newestOf, setAt, toWireVersion } from './stored-sets.ts'

const kind = 'parameters'

export function parameterHandlers(parts: () => ParameterParts): HandlersOf<typeof ParameterServiceDefinition> {
  const rollouts = rolloutHandlers(parts)
  return {
    listParameterSets: (request, call) => rollouts.listRollouts({ ...request, kind }, call),

    getParameters: async ({ name, version: number }, { signal }) => {
      const record = await knownSet(parts(), name, signal)
      const { version, set } = await setAt(parts(), record, number ?? record.active.number, signal)
      return { version, set: toWireParameters(set) }
    },

    listParameterVersions: async ({ name, pageSize, pageToken: token }, { signal }) => {
      const size = chosenUpTo('pageSize', pageSize, 100, 1000)
      const [from = Infinity] = readPageToken(token, /^versions (\d+)$/) ?? []
      const record = await knownSet(parts(), name, signal)
      const newest = newestOf(record)
      const above = Math.max(0, Math.min(Number(from), newest.number) - size)
      const history = await parts().rollouts.texts.versions.history(newest.digest, above, signal)
      const versions = history.slice(0, size).map((each) => toWireVersion(record, each))
      return { versions: versions.toReversed(), nextPageToken: above === 0 ? '' : pageToken('versions', String(above)) }
    },

    diffParameters: async (request, { signal }) => {
      const record = await knownSet(parts(), request.name, signal)
      const { toVersion = newestOf(record).number, fromVersion = Math.max(0, toVersion - 1) } = request
      const to = await setAt(parts(), record, toVersion, signal)
      const from = await setAt(parts(), record, fromVersion, signal)
      return { fromVersion, toVersion, changes: changesBetween(from.set, to.set) }
    },

    listParameterTargets: async (request, call) => {
      const record = await knownSet(parts(), request.name, call.signal)
      const { targets, ...rest } = await rollouts.listRolloutTargets({ ...request, kind, state: '' }, call)
      return { ...rest, rollout: toWireRollout(record), targets: targets.map((each) => toWireTarget(record, each)) }
    },

    applyParameters: async (request, call) => await applySet(parts(), request, fromWireParameters(request.set), call),
    rollBackParameters: async (request, call) => await rollBackSet(parts(), request, call),
  }
}

function toWireTarget({ wanted }: SubjectRecord, status: RolloutTargetStatus): ParameterTarget {
  const { region, target, state, has, error, details } = status
  const found = (name: string): string[] =>
    details['checked'] === wanted.digest ? (details[name] ?? '').split('\n').filter(Boolean) : []
  const values = parseInForce(details['values'] ?? '') ?? []
  return {
    region,
    target,
    state,
    version: has?.number,
    error,
    values,
    problems: found('problems'),
    warnings: found('warnings'),
  }
}
