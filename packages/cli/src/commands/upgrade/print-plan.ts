import type { Machine, UpgradePlan } from '@meridian/operations'
import { counted } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const versionsOf = ({ processes }: Machine): string[] => [...new Set(processes.map(({ version }) => version))]

const byHandIn = ({ regions, witnesses }: UpgradePlan): string[] => [
  ...regions.flatMap(({ byHand }) => byHand),
  ...witnesses,
]

export function upgradePlanJson(plan: UpgradePlan) {
  const { version, regions, forbids } = plan
  const machineJson = (machine: Machine) => ({
    address: machine.address,
    versions: versionsOf(machine),
    processes: machine.processes.map(({ name }) => name),
  })
  return {
    version,
    regions: regions.map(({ region, due, kept, evacuates, staying, stopsOthers }) => ({
      region,
      due: due.map(machineJson),
      kept: kept.map(machineJson),
      evacuates,
      staying,
      ...(stopsOthers && { stopsOthers }),
    })),
    forbids,
    byHand: byHandIn(plan),
  }
}

export function upgradePlanLines(plan: UpgradePlan, layout: Layout): string[] {
  const { version, regions, forbids } = plan
  const due = regions.flatMap((region) => region.due)
  const steps = due.map((machine, at) => [
    String(at + 1),
    printable(machine.region),
    printable(machine.address),
    printable(`${versionsOf(machine).join(', ')} -> ${version}`),
    printable(machine.processes.map(({ name }) => name).join(', ')),
  ])
  const table = tableLines(
    [
      { title: '', align: 'right' },
      { title: 'region' },
      { title: 'machine' },
      { title: 'version' },
      { title: 'runs', wrap: true },
    ],
    steps,
    layout,
  )
  const leaving = regions
    .filter(({ evacuates }) => evacuates)
    .map(({ region, staying }) => {
      const rest =
        staying === 0 ? '' : `; ${counted(staying, 'range')} cannot leave, and would take no writes meanwhile`
      return `${region} cannot write without one of its machines: its ranges leave it first, and come back${rest}`
    })
  return [
    ...(due.length === 0 ? [`everything there runs ${version} already`] : table),
    ...leaving,
    ...regions.flatMap(({ region, stopsOthers }) =>
      stopsOthers
        ? `writes may stop in all regions while the voter of ${region} restarts: there are fewer than three`
        : [],
    ),
    ...byHandIn(plan).map((member) => printable(`by hand: etcd member ${member} is alone on its machine`)),
    ...forbids.map((reason) => layout.paint('bad', printable(`first: ${reason}`))),
  ]
}
