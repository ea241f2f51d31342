import type { ParameterChange, ParameterSet, ParameterTarget, ParameterVersion, Rollout } from '@meridian/protocol'
import { firstOf } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { isUnderWay } from '../rollout/print.ts'
import { tableLines } from '../../print/table.ts'
import type { Cell, Layout } from '../../print/table.ts'

const columns = (...titles: string[]) => titles.map((title, at) => ({ title, wrap: at === titles.length - 1 }))

/** In quotes, unless it can be told from a missing or another value without them. */
const valueText = (value: string | undefined): string =>
  value === undefined ? '(not set)' : printable(/^[^\s"(]+( \S+)*$/.test(value) ? value : JSON.stringify(value))

export const changeJson = ({ key, region, from, to }: ParameterChange) => ({
  key,
  region: region || null,
  from: from ?? null,
  to: to ?? null,
})

export function changeLines(changes: readonly ParameterChange[], layout: Layout): string[] {
  if (changes.length === 0) return ['no value changes']
  const rows = changes.map(({ key, region, from, to }) => [
    printable(key),
    printable(region || 'default'),
    valueText(from),
    valueText(to),
  ])
  return tableLines(columns('key', 'region', 'from', 'to'), rows, layout)
}

/** What the file of this set says. */
export function setJson(name: string, { audience, clients, values, regions }: ParameterSet): object {
  const overrides = regions.map(({ region, values: own, unset }) => {
    return [region, { ...own, ...Object.fromEntries(unset.map((key) => [key, null])) }] as const
  })
  return {
    [audience]: name,
    ...(clients.length > 0 && { clients }),
    values,
    ...(overrides.length > 0 && { regions: Object.fromEntries(overrides) }),
  }
}

export const versionJson = (version: ParameterVersion) => ({ ...version, restores: version.restores ?? null })

export function versionLines(versions: readonly ParameterVersion[], layout: Layout): string[] {
  const rows = versions.map(({ number, state, created, requester, reason, restores }) => {
    const why = [restores === undefined ? '' : `back to version ${restores}`, reason].filter(Boolean).join(': ')
    return [String(number), state, created.replace(/\.\d+Z$/, 'Z'), requester, why].map(printable)
  })
  return tableLines(columns('version', 'state', 'made', 'by', 'reason'), rows, layout)
}

export const summaryJson = (rollout: Rollout) => ({
  name: rollout.subject.slice(rollout.subject.indexOf('/') + 1),
  audience: rollout.nodes ? 'pool' : 'application',
  activeVersion: rollout.active?.number ?? 0,
  pendingVersion: isUnderWay(rollout) && rollout.next?.digest !== rollout.active?.digest ? rollout.next?.number : null,
  rollout: { operation: rollout.operation, state: rollout.state, note: rollout.note },
})

export function summaryLines(rollouts: readonly Rollout[], layout: Layout): string[] {
  if (rollouts.length === 0) return ['no parameter sets; make one with: meridian parameters apply FILE']
  const rows = rollouts.map(summaryJson).map(({ name, audience, activeVersion, pendingVersion, rollout }) => {
    const pending = pendingVersion === null ? '-' : `version ${pendingVersion}, ${rollout.state}`
    return [name, audience, String(activeVersion), pending].map(printable)
  })
  return tableLines(columns('name', 'for', 'active version', 'under way'), rows, layout)
}

export const targetJson = ({ region, target, state, version, error, values }: ParameterTarget) => ({
  region,
  target,
  state,
  version: version ?? null,
  error: error || null,
  values,
})

/** The targets, and then each value with those that have it. */
export function targetLines(targets: readonly ParameterTarget[], layout: Layout): string[] {
  if (targets.length === 0) return ['no database or process follows it now']
  const rows = targets.map(({ region, target, state, version, error }): Cell[] => [
    printable(region),
    printable(target),
    String(version ?? '?'),
    state === 'failed' || state === 'silent' ? { text: state, tone: 'bad' } : printable(state),
    printable(error),
  ])
  const held = targets.flatMap((target) => target.values.map((each) => ({ ...each, target })))
  const same = Map.groupBy(held, ({ key, value, state, note }) => JSON.stringify([key, value, state, note]))
  const values = [...same]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([, group]) =>
      group.slice(0, 1).map(({ key, value, state, note }) => {
        const holders = group.map(({ target }) => target)
        return [
          printable(key),
          valueText(value),
          namesOf(holders, targets),
          printable(note ? `${state}: ${note}` : state),
        ]
      }),
    )
  return [
    ...tableLines(columns('region', 'target', 'version', 'state', 'last failure'), rows, layout),
    ...(values.length === 0 ? [] : ['', ...tableLines(columns('key', 'in force', 'at', 'state'), values, layout)]),
  ]
}

export const isReader = ({ state }: ParameterTarget): boolean => state === 'reading'

/** A process that was meant to be a target would otherwise get each version unchecked, and nobody would notice. */
export function readerLines(targets: readonly ParameterTarget[]): string[] {
  const readers = targets.filter(isReader)
  if (readers.length === 0) return []
  return [`only reading, because "clients" in the file does not name their certificates: ${namesOf(readers, [])}`]
}

const NAMES_MAX = 5

function namesOf(some: readonly ParameterTarget[], all: readonly ParameterTarget[]): string {
  if (some.length === all.length && all.length > 1) return 'all targets'
  const names = some.map(({ target }) => printable(target))
  return firstOf(names, NAMES_MAX)
}

export interface Finding {
  readonly kind: 'problem' | 'warning'
  readonly message: string
  readonly targets: readonly ParameterTarget[]
}

/** What the targets said about a version that they checked. Each finding comes once. */
export function findingsOf(targets: readonly ParameterTarget[]): Finding[] {
  const said = targets.flatMap((target) => {
    if (isReader(target)) return []
    const problems = target.problems.length > 0 || target.error === '' ? target.problems : [target.error]
    return [
      ...problems.map((message) => ({ kind: 'problem' as const, message, target })),
      ...target.warnings.map((message) => ({ kind: 'warning' as const, message, target })),
    ]
  })
  return [...Map.groupBy(said, ({ kind, message }) => kind + message).values()].flatMap((group) =>
    group.slice(0, 1).map(({ kind, message }) => ({ kind, message, targets: group.map(({ target }) => target) })),
  )
}

export const findingJson = ({ kind, message, targets }: Finding) => ({
  kind,
  message,
  targets: targets.map(({ region, target }) => `${region}/${target}`),
})

export const findingLine = ({ kind, message, targets }: Finding, all: readonly ParameterTarget[]): string =>
  `${kind} at ${namesOf(targets, all)}: ${printable(message)}`
