import { PayloadServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { isDigest, MeridianError } from '@meridian/topology'
import { collectPayloads, copyPayloads, movePayloads } from '../payloads/payload-duties.ts'
import { Payloads } from '../payloads/payloads.ts'
import { badField } from '../request-fields.ts'
import { feature } from './feature.ts'

/** The values that the regions keep for the global tier. */
export const payloads = feature<{ readonly payloads: Payloads }>({
  open: (server, { options, tiers, pool, aside, log }) => {
    const { region, confinement, ownership, clock } = server
    const parts = { payloads: new Payloads({ ...tiers, region, confinement, pool, clock }) }
    tiers.globalStore.payloads = parts.payloads
    const means = { ...tiers, ...parts, ownership, clock, random: options.ports.random, log }
    return {
      parts,
      globalDuties: [aside('payloads to move', (_, ...run) => movePayloads(means, ...run))],
      regionalDuties: [aside('unused payloads', (_, ...run) => collectPayloads(means, ...run))],
      sideLoops: { payloads: (...run) => copyPayloads(means, ...run) },
    }
  },
  services: (parts) => [
    implement(PayloadServiceDefinition, {
      putPayload: async ({ value }, { caller, signal }) => {
        const server = parts()
        if (caller !== undefined && server.confinement.has(caller.region))
          throw new MeridianError('FORBIDDEN', `${caller.region} is confined, so it stores nothing in other regions`)
        await server.payloads.keep(value, signal)
        return {}
      },
      getPayload: async ({ digest }, { signal }) => {
        if (!isDigest(digest)) throw badField('digest', 'give 64 lower-case hex digits')
        const value = await parts().payloads.held(digest, signal)
        return { value: value && Buffer.from(value) }
      },
    }),
  ],
})
