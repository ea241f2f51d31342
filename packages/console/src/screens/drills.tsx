import type { JSX } from 'preact'
import { href } from '../route.ts'
import { can } from '../state/identity.ts'
import { overview } from '../state/overview.ts'
import type { Region } from '../state/overview.ts'
import { Command } from '../ui/command.tsx'
import { count, duration } from '../ui/format.ts'
import { Card, Page, Stat, Stats } from '../ui/layout.tsx'
import { Link } from '../ui/link.tsx'
import { RegionName } from '../ui/region-name.tsx'
import { Badge } from '../ui/status.tsx'
import type { Tone } from '../ui/status.tsx'
import { Table } from '../ui/table.tsx'
import type { Column } from '../ui/table.tsx'
import { Ago } from '../ui/time.tsx'
import { RunningList } from './operations/running.tsx'

/** As in the alert MeridianNotRehearsed. */
const PROOF_DAYS = 90

const provedMs = ({ lastDrill }: Region): number =>
  lastDrill?.rehearsed === undefined ? 0 : Date.parse(lastDrill.rehearsed)

const VERDICTS: Partial<Record<string, Tone>> = { passed: 'good', failed: 'bad', abandoned: 'warn' }

export function DrillsScreen(): JSX.Element {
  const { regions = [], operations = [], drillsAllowed = false, wallMs = 0 } = overview.value ?? {}
  const isProved = (region: Region): boolean => wallMs - provedMs(region) <= PROOF_DAYS * 86_400_000
  const proved = regions.filter(isProved).length
  const running = operations.filter(({ kind }) => kind === 'drill')
  const drills = regions.flatMap(({ lastDrill }) => lastDrill ?? [])
  const [last] = drills.toSorted((a, b) => Date.parse(b.ended) - Date.parse(a.ended))
  const recoveries = drills.flatMap(({ recoveryMs }) => recoveryMs ?? [])
  const [due] = regions.toSorted((a, b) => provedMs(a) - provedMs(b))
  const columns: Column<Region>[] = [
    { title: 'Region', cell: ({ region }) => <RegionName id={region} /> },
    {
      title: 'Loss proved',
      cell: (region) => (
        <Badge tone={isProved(region) ? 'good' : 'warn'}>
          {provedMs(region) === 0 ? 'never' : <Ago time={provedMs(region)} />}
        </Badge>
      ),
    },
    {
      title: 'Last drill',
      class: 'optional',
      cell: ({ lastDrill }) =>
        lastDrill ? <Link href={href(['operations', lastDrill.operation])}>{lastDrill.name}</Link> : '–',
    },
    {
      title: 'Result',
      cell: ({ lastDrill }) =>
        lastDrill ? <Badge tone={VERDICTS[lastDrill.verdict]}>{lastDrill.verdict}</Badge> : '–',
    },
    {
      title: 'Recovery',
      class: 'number',
      cell: ({ lastDrill }) => (lastDrill?.recoveryMs === undefined ? '–' : duration(lastDrill.recoveryMs)),
    },
    {
      title: 'Ended',
      class: 'number optional',
      cell: ({ lastDrill }) => (lastDrill ? <Ago time={lastDrill.ended} /> : '–'),
    },
  ]
  return (
    <Page title="Drills" lead="When it was last proved that the cluster survives the loss of each region.">
      <Stats>
        <Stat
          label="Regions proved"
          hint={`in the last ${PROOF_DAYS} days`}
          tone={proved < regions.length ? 'warn' : undefined}
        >
          {count(proved)} of {count(regions.length)}
        </Stat>
        <Stat label="Last drill" hint={last && `${last.name}, ${last.verdict}`}>
          {last ? <Ago time={last.ended} /> : 'never'}
        </Stat>
        <Stat label="Slowest recovery" hint="among the last drills">
          {recoveries.length === 0 ? '–' : duration(Math.max(...recoveries))}
        </Stat>
        <Stat label="Drills are" hint="for this cluster">
          {drillsAllowed ? 'allowed' : 'off'}
        </Stat>
      </Stats>
      {running.length > 0 && (
        <Card title="Running">
          <RunningList operations={running} />
        </Card>
      )}
      <Card
        title="Results"
        hint="A loss is proved by a drill that lost or evacuated the region, and passed."
        actions={
          can('audit:read') && (
            <Link href={href(['audit'], { text: 'drills', hours: '8784' })}>All results in the audit log</Link>
          )
        }
      >
        <Table label="Results" columns={columns} rows={regions} keyOf={({ region }) => region} />
      </Card>
      {due && (
        <Card
          title={`Prove ${due.region} next`}
          hint="A drill runs on your own machine, which also gets its report. The check changes nothing."
        >
          <div class="stack tight">
            {!drillsAllowed && <Command words={['config', 'set', 'drills', 'on']} />}
            {['check', 'run'].map((verb) => (
              <Command key={verb} words={['drill', verb, 'lose-region', '--set', `region=${due.region}`]} />
            ))}
          </div>
        </Card>
      )}
    </Page>
  )
}
