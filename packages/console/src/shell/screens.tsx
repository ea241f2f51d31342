import type { JSX } from 'preact'
import { href, route } from '../route.ts'
import { AuditScreen } from '../screens/audit.tsx'
import { DrillsScreen } from '../screens/drills.tsx'
import { ManualScreen } from '../screens/manual/manual.tsx'
import { OperationsScreen } from '../screens/operations/operations.tsx'
import { OutageScreen } from '../screens/outages/outage.tsx'
import { RangeScreen } from '../screens/ranges/range.tsx'
import { RangesScreen } from '../screens/ranges/ranges.tsx'
import { RegionScreen } from '../screens/region/region.tsx'
import { RolloutScreen } from '../screens/rollouts/rollout.tsx'
import { RolloutsScreen } from '../screens/rollouts/rollouts.tsx'
import { StatementsScreen } from '../screens/statements.tsx'
import { TaxScreen } from '../screens/tax/tax.tsx'
import { TenantScreen } from '../screens/tenants/tenant.tsx'
import { TenantsScreen } from '../screens/tenants/tenants.tsx'
import { WorldScreen } from '../screens/world/world.tsx'
import { tenantKeyspaces } from '../state/tenants.ts'
import { Page } from '../ui/layout.tsx'
import { Link } from '../ui/link.tsx'

interface Screen {
  /** The first part of its path. */
  readonly path: string
  /** In the navigation. Absent: only links lead there. */
  readonly name?: string
  /** Whether the navigation has it in this cluster. Absent: always. */
  readonly isOffered?: () => boolean
  /** Gets the further parts of its path. */
  readonly show: (id?: string, below?: string) => JSX.Element
}

export const SCREENS: readonly Screen[] = [
  { path: '', name: 'World', show: () => <WorldScreen /> },
  {
    path: 'tenants',
    name: 'Tenants',
    isOffered: () => tenantKeyspaces().length > 0,
    show: (keyspace) => {
      const tenant = route.value.query.get('tenant')
      return keyspace && tenant ? (
        <TenantScreen keyspace={keyspace} tenant={tenant} />
      ) : (
        <TenantsScreen keyspace={keyspace} />
      )
    },
  },
  {
    path: 'statements',
    name: 'Statements',
    isOffered: () => tenantKeyspaces().length > 0,
    show: (keyspace) => <StatementsScreen keyspace={keyspace} />,
  },
  {
    path: 'outages',
    show: (keyspace, region) =>
      keyspace && region ? <OutageScreen keyspace={keyspace} region={region} /> : <WorldScreen />,
  },
  {
    path: 'ranges',
    name: 'Ranges',
    show: (id) => (id === undefined ? <RangesScreen /> : <RangeScreen keyspace={id} />),
  },
  { path: 'regions', name: 'Regions', show: (id) => <RegionScreen id={id} /> },
  { path: 'operations', name: 'Operations', show: (id) => <OperationsScreen id={id} /> },
  {
    path: 'rollouts',
    name: 'Rollouts',
    show: (kind, name) => (name === undefined ? <RolloutsScreen /> : <RolloutScreen subject={`${kind}/${name}`} />),
  },
  { path: 'tax', name: 'Latency tax', show: () => <TaxScreen /> },
  { path: 'drills', name: 'Drills', show: () => <DrillsScreen /> },
  { path: 'audit', name: 'Audit', show: () => <AuditScreen /> },
  { path: 'manual', show: () => <ManualScreen /> },
]

export function CurrentScreen(): JSX.Element {
  const [first = '', id, below] = route.value.parts
  return (
    SCREENS.find(({ path }) => path === first)?.show(id, below) ?? (
      <Page title="No such page" lead={<Link href={href([])}>Go to the World screen</Link>} />
    )
  )
}
