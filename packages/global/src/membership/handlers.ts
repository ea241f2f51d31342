import type { RegionServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { invalidField, operationId, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { Confinement } from '../access/confinement.ts'
import { works } from './member-steps.ts'
import { addMember, dropMember } from './members.ts'
import type { RegionRemoval } from './region-removal.ts'

export interface MembershipParts {
  /** Region of this server. */
  readonly region: RegionId
  readonly removal: Pick<RegionRemoval, 'plan' | 'next' | 'readmit'>
  readonly confinement: Pick<Confinement, 'admit'>
  readonly globalStore: Store
  readonly regionStore: Store
}

export function membershipHandlers(
  parts: () => MembershipParts,
): Pick<
  HandlersOf<typeof RegionServiceDefinition>,
  'removeRegion' | 'readmitRegion' | 'addMember' | 'dropMember' | 'listMembers'
> {
  const storeOf = ({ regional }: { readonly regional: boolean }): Store =>
    regional ? parts().regionStore : parts().globalStore
  return {
    removeRegion: async (request, call) => {
      const { region: own, removal } = parts()
      const region = regionId(request.region)
      if (region === own) {
        throw invalidField('region', `this is a server of ${region}: ask one of another region`)
      }
      const steps = request.dryRun
        ? await removal.plan(region, call.signal)
        : await removal.next(region, operationId(request.operation), call.signal)
      return { steps: steps.map(({ text }) => text) }
    },

    readmitRegion: async ({ region, dryRun }, call) => {
      if (!dryRun) await parts().confinement.admit(regionId(region), call.signal)
      return { wasRemoved: await parts().removal.readmit(regionId(region), dryRun, call.signal) }
    },

    addMember: async (request, call) => {
      checkMember(request.name)
      if (!/^https?:\/\/[^,/\s]+:[0-9]+$/.test(request.peerUrl)) {
        throw invalidField('peerUrl', `${JSON.stringify(request.peerUrl)} is not http://host:port`)
      }
      const { steps, waiting } = await addMember(storeOf(request), request, call.signal)
      return { steps: steps.map(({ text }) => text), waiting }
    },

    dropMember: async (request, call) => {
      checkMember(request.name)
      const steps = await dropMember(storeOf(request), request, call.signal)
      return { steps: steps.map(({ text }) => text) }
    },

    listMembers: async (request, call) => {
      const members = await storeOf(request).members(call.signal)
      return {
        members: members.map((member) => ({
          name: member.name,
          peerUrl: member.peerUrls[0] ?? '',
          hasVote: !member.learner,
          works: works(member),
        })),
      }
    },
  }
}

function checkMember(name: string): void {
  if (!/^[a-z0-9-]{1,64}$/.test(name)) {
    throw invalidField('name', `${JSON.stringify(name)} is not the name of an etcd member`)
  }
}
