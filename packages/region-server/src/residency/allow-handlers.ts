import { changeAccess } from '@meridian/global'
import type { AccessRecord } from '@meridian/global'
import type { ResidencyServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { EMPTY_KEY, identityText, invalidField, keyspaceName, MeridianError } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { exposuresOf } from './exposures.ts'
import type { ExposureParts } from './exposures.ts'

/** For all keyspaces together, because they share the record of the roles. */
const ALLOWANCES_BYTES_MAX = 100_000
const NAME_BYTES_MAX = 140

type AllowParts = ExposureParts & Pick<ServerParts, 'globalStore' | 'globalView' | 'ownership' | 'wallMs'>

export function allowHandlers(
  parts: () => AllowParts,
): Pick<HandlersOf<typeof ResidencyServiceDefinition>, 'listExposures' | 'allowExposures'> {
  return {
    listExposures: async ({ keyspace }, { signal }) => ({
      exposures: await exposuresOf(parts(), await homeOf(parts(), keyspace, signal), signal),
    }),

    allowExposures: async ({ keyspace: name, names, withdraw }, { caller, signal }) => {
      const server = parts()
      if (names.length === 0 || names.some((each) => each === '' || Buffer.byteLength(each) > NAME_BYTES_MAX))
        throw invalidField('names', `names: give at least one, each of 1 to ${NAME_BYTES_MAX} bytes`)
      const { keyspace, generation } = await homeOf(server, name, signal)
      const named = new Set(names)
      const by = caller === undefined ? '' : identityText(caller)
      const given = {
        keyspace,
        generation: String(generation),
        names: [...named],
        by,
        wallMs: Math.round(server.wallMs()),
      }
      const change = (record: AccessRecord): AccessRecord => {
        const others = (record.allowances ?? [])
          .map((each) => ({
            ...each,
            names: each.names.filter((one) => each.keyspace !== keyspace || !named.has(one)),
          }))
          .filter((each) => each.names.length > 0)
        const allowances = withdraw ? others : [...others, given]
        const bytes = Buffer.byteLength(JSON.stringify(allowances))
        if (withdraw || bytes <= ALLOWANCES_BYTES_MAX) return { ...record, allowances }
        throw invalidField(
          'names',
          `names: the allowances of a cluster have at most ${ALLOWANCES_BYTES_MAX} bytes; withdraw those that are gone`,
        )
      }
      await server.globalView.mirror.waitFor((await changeAccess(server.globalStore, change, signal)).revision, signal)
      return {}
    },
  }
}

async function homeOf({ ownership }: AllowParts, name: string, signal: AbortSignal): Promise<RangeDescriptor> {
  await ownership.catchUp(signal)
  const home = ownership.lookupLocal(keyspaceName(name), EMPTY_KEY)
  if (home.pool !== undefined) return home
  throw new MeridianError('INVALID_ARGUMENT', `${name} is not on PostgreSQL, so it has no global rows`)
}
