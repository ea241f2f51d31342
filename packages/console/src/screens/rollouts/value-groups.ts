import type { Schemas } from '../../api/client.ts'

type Target = Pick<Schemas['RolloutTargetStatus'], 'region' | 'target' | 'details'>

/** The targets that say the same about a key. */
export interface ValueGroup {
  readonly key: string
  readonly value: string
  readonly state: string
  readonly note: string
  readonly targets: readonly Target[]
}

type Reported = readonly [key: string, value: string, state: string, note: string]

const isReported = (each: unknown): each is Reported =>
  Array.isArray(each) && each.length >= 4 && each.slice(0, 4).every((part) => typeof part === 'string')

/** Any application may have sent the text. */
function valuesOf({ details }: Target): Reported[] {
  try {
    return (JSON.parse(details['values'] ?? '[]') as unknown[]).filter(isReported)
  } catch {
    return []
  }
}

/** By key, and then the most common value first. */
export function valueGroups(targets: readonly Target[]): ValueGroup[] {
  const groups = new Map<string, ValueGroup & { readonly targets: Target[] }>()
  for (const target of targets) {
    for (const [key, value, state, note] of valuesOf(target)) {
      const name = JSON.stringify([key, value, state, note])
      const group = groups.get(name) ?? { key, value, state, note, targets: [] }
      group.targets.push(target)
      groups.set(name, group)
    }
  }
  return [...groups.values()].toSorted((a, b) => a.key.localeCompare(b.key) || b.targets.length - a.targets.length)
}
