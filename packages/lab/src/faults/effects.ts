import type { LabFault, Link, ProcessKind, Processes } from '@meridian/drill/faults/fault'
import { formatDuration, MeridianError } from '@meridian/topology'
import type { Impairment } from '../link-plan.ts'

export type LinkFault = Extract<LabFault, { kind: 'cut' | 'flap' | 'delay' }>

export const isLinkFault = (fault: LabFault): fault is LinkFault =>
  fault.kind === 'cut' || fault.kind === 'flap' || fault.kind === 'delay'

export interface FaultInForce {
  readonly fault: LabFault
  /** Names of processes; for a fault of links, the regions at their other ends. */
  readonly targets: ReadonlySet<string>
  /** A flapping link is whole at the moment. */
  readonly rests: boolean
}

export interface ProcessEffect {
  /** By SIGKILL, or by a planned stop. */
  readonly killed: boolean
  readonly paused: boolean
  readonly full: boolean
  readonly shiftMs: number
}

/** What all faults together do to one process. */
export function processEffect(faults: readonly FaultInForce[], name: string): ProcessEffect {
  const own = faults.filter(({ targets }) => targets.has(name)).map(({ fault }) => fault)
  const has = (kind: LabFault['kind']): boolean => own.some((fault) => fault.kind === kind)
  const shiftMs = own.reduce((sum, fault) => sum + (fault.kind === 'jump-clock' ? fault.byMs : 0), 0)
  return { killed: has('kill') || has('stop'), paused: has('pause'), full: has('fill-disk'), shiftMs }
}

/** What all faults together do to the bytes from one region to another. */
export function linkEffect(faults: readonly FaultInForce[], from: string, to: string): Impairment {
  let [drops, addedMs] = [false, 0]
  for (const { fault, targets, rests } of faults) {
    const leaves = fault.region === from && targets.has(to)
    if (!leaves && !(fault.region === to && targets.has(from))) continue
    if (fault.kind === 'delay') addedMs += leaves ? Math.ceil(fault.byMs / 2) : Math.floor(fault.byMs / 2)
    if (fault.kind === 'flap') drops ||= !rests
    if (fault.kind === 'cut') drops ||= fault.direction !== (leaves ? 'in' : 'out')
  }
  return { drops, addedMs }
}

export interface NamedProcess {
  /** `REGION/ID` */
  readonly name: string
  readonly region: string
  readonly kind: ProcessKind
  /** Only nodes have one. */
  readonly zone: string | undefined
  /** Of a server. It may stand for its id, because `status` names the controller by it. */
  readonly address?: string | undefined
}

/** @throws MeridianError REGION_UNKNOWN */
export function assertRegion(regions: readonly string[], region: string): void {
  if (regions.includes(region)) return
  const message = `the lab has no region ${JSON.stringify(region)}; it has ${regions.join(', ')}`
  throw new MeridianError('REGION_UNKNOWN', message)
}

/** @throws MeridianError REGION_UNKNOWN, INVALID_ARGUMENT */
export function otherEnds(regions: readonly string[], { region, from }: Link): string[] {
  assertRegion(regions, region)
  if (from === undefined) return regions.filter((each) => each !== region)
  assertRegion(regions, from)
  if (from === region) throw new MeridianError('INVALID_ARGUMENT', `a link has two regions, but both are ${region}`)
  return [from]
}

/** At least one. @throws MeridianError REGION_UNKNOWN, or INVALID_ARGUMENT with the values that would match */
export function chosenProcesses<T extends NamedProcess>(all: readonly T[], wanted: Processes): T[] {
  assertRegion([...new Set(all.map(({ region }) => region))], wanted.region)
  let chosen = all.filter(({ region }) => region === wanted.region)
  const narrow = (what: string, value: string | undefined, of: (each: T) => string | undefined): void => {
    if (value === undefined) return
    const valid = [...new Set(chosen.flatMap((each) => of(each) ?? []))]
    chosen = chosen.filter((each) => of(each) === value)
    if (chosen.length > 0) return
    const remedy = valid.length === 0 ? 'only nodes have a zone' : `choose from ${valid.join(', ')}`
    const message = `no process of ${wanted.region} matches the ${what} ${JSON.stringify(value)}; ${remedy}`
    throw new MeridianError('INVALID_ARGUMENT', message)
  }
  narrow('kind', wanted.process, ({ kind }) => kind)
  narrow('zone', wanted.zone, ({ zone }) => zone)
  narrow('name', wanted.id, ({ name, region, address }) =>
    address === wanted.id ? address : name.slice(region.length + 1),
  )
  return chosen
}

/** Processes by name, and links as `a <-> b`, or `a -> b` for one direction. */
export function hitBy({ fault, targets }: Omit<FaultInForce, 'rests'>): string[] {
  if (!isLinkFault(fault)) return [...targets]
  const direction = fault.kind === 'cut' ? fault.direction : 'both'
  return [...targets].map((other) =>
    direction === 'in'
      ? `${other} -> ${fault.region}`
      : `${fault.region} ${direction === 'out' ? '->' : '<->'} ${other}`,
  )
}

export function faultWords(fault: LabFault): string {
  if (fault.kind === 'flap') return `flap every ${formatDuration(fault.everyMs)}`
  if (fault.kind !== 'delay' && fault.kind !== 'jump-clock') return fault.kind
  return `${fault.kind} by ${fault.byMs < 0 ? '-' : ''}${formatDuration(Math.abs(fault.byMs))}`
}

const CUT_NOTE =
  'Bytes are dropped, but the close of a connection still crosses the cut. The heal closes the connections.'

/** How the fault differs from the real event. */
export function faultNote(fault: LabFault): string {
  const zone = !isLinkFault(fault) && fault.zone !== undefined ? 'In a lab, only nodes have a zone.' : ''
  const notes: Record<LabFault['kind'], string> = {
    kill: 'Peers see connections close at once, and data that was written without fsync survives.',
    stop: '',
    pause: '',
    'fill-disk':
      'Every write to a file fails, also one that needs no new space. The error is EFBIG; only SQLite reports a full disk.',
    'jump-clock':
      "Only Meridian's own processes see the jump. etcd, NATS, PostgreSQL and the certificate checks of TLS keep the true time.",
    cut: CUT_NOTE,
    flap: CUT_NOTE,
    delay: '',
  }
  return `${notes[fault.kind]} ${zone}`.trim()
}
