import { SAFE_DEFAULTS_VERSION } from '@meridian/topology'
import type { UpgradeServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { askedMaxLag } from '../request-checks.ts'
import { changePolicies, oldPolicyChanges } from '../migrate/old-policies.ts'
import { finalizeUpgrade, registeredProcesses } from './finalize-upgrade.ts'
import type { NodesOf } from './finalize-upgrade.ts'
import { commonFormat } from './upgrade-plan.ts'

export interface UpgradeParts {
  readonly globalStore: Pick<Store, 'txn'>
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'mutate'>
  readonly nodesOf: NodesOf
}

export function upgradeHandlers(parts: () => UpgradeParts): HandlersOf<typeof UpgradeServiceDefinition> {
  return {
    getUpgrade: () => {
      const { globalView, nodesOf } = parts()
      const processes = [...registeredProcesses(globalView, nodesOf)]
      return Promise.resolve({
        clusterVersion: globalView.clusterVersion,
        possible: commonFormat(processes),
        processes,
      })
    },

    finalizeUpgrade: async ({ dryRun, maxLagMs }, { signal }) => {
      const { globalStore: store, globalView: view, nodesOf, ownership } = parts()
      const maxLag = askedMaxLag(maxLagMs)
      const before = view.clusterVersion
      const next = await finalizeUpgrade({ store, view, nodesOf }, true, signal)
      const isConverting = before < SAFE_DEFAULTS_VERSION && next >= SAFE_DEFAULTS_VERSION
      const changes = isConverting ? oldPolicyChanges(view, nodesOf, maxLag) : []
      if (!dryRun) await changePolicies(ownership, changes, signal)
      return {
        before,
        after: await finalizeUpgrade({ store, view, nodesOf }, dryRun, signal),
        policies: changes.map(({ keyspace, ranges, policy }) => ({ keyspace, ranges: ranges.length, ...policy })),
      }
    },
  }
}
