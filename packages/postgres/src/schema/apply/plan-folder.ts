import { digestOf, MeridianError, quoted, tableKey } from '@meridian/topology'
import { orderOf } from './folder.ts'
import type { Folder, Migration } from './folder.ts'
import { pendingIn } from './pending.ts'
import { planVersion } from './plan-version.ts'
import type { Plan } from './plan-version.ts'
import type { AppliedFile, PlannedVersion } from './planned-version.ts'
import { isRefused } from './problem.ts'
import type { Problem } from './problem.ts'
import { definitionOf } from './schema.ts'
import type { Schema } from './schema.ts'
import type { SchemaState } from './stored-version.ts'

export interface FolderPlan {
  /** They end with the first that is refused: what later files mean depends on it. */
  readonly plans: readonly Plan[]
  /** Of the folder itself. Each plan has its own. */
  readonly problems: readonly Problem[]
  readonly ok: boolean
}

export interface PlanOptions {
  /** The label of the last migration to plan. */
  readonly to?: string | undefined
  readonly placeholders?: ReadonlyMap<string, string> | undefined
}

/** @throws MeridianError INVALID_ARGUMENT if the folder has no migration of that label */
function upTo(folder: Folder, label: string): Migration[] {
  const at = folder.migrations.findIndex((each) => orderOf(folder.form)(each.label, label) === 0)
  if (at >= 0) return folder.migrations.slice(0, at + 1)
  const last = folder.migrations.at(-1)?.label
  const advice = last === undefined ? '' : `; its last is ${last}`
  throw new MeridianError('INVALID_ARGUMENT', `the folder has no version ${quoted(label)}${advice}`)
}

/** Plans the migrations that follow the state. */
export function planFolder(folder: Folder, state: SchemaState, options: PlanOptions = {}): FolderPlan {
  if (isRefused(folder.problems)) return { plans: [], problems: folder.problems, ok: false }
  const { pending, problems: conflicts } = pendingIn(folder, state.files)
  const isPending = new Set(pending.map(({ name }) => name))
  const problems = [...folder.problems.filter(({ code, file }) => code !== 'gap' || isPending.has(file)), ...conflicts]
  const wanted = options.to === undefined ? pending : upTo(folder, options.to).filter(({ name }) => isPending.has(name))
  const plans: Plan[] = []
  let ok = !isRefused(problems)
  for (const migration of wanted) {
    if (!ok) break
    const plan = planVersion(plans.at(-1)?.schema ?? state.schema, migration, options.placeholders ?? new Map())
    plans.push(plan)
    ok = !isRefused(plan.problems)
  }
  return { plans, problems, ok }
}

export const filesUpTo = (folder: Folder, label: string): AppliedFile[] =>
  upTo(folder, label).map((each) => ({ label: each.label, name: each.name, checksum: each.checksum }))

/** A version that takes the tables as they are, and these files as applied. */
export function baselineOf(schema: Schema, files: readonly AppliedFile[]): PlannedVersion {
  const tables = [...schema.tables()].toSorted((a, b) => (tableKey(a) < tableKey(b) ? -1 : 1))
  const baseline = digestOf(JSON.stringify(tables.map((table) => definitionOf(table).sql)))
  return { label: files.at(-1)?.label ?? '0', description: 'baseline', files, baseline, steps: [] }
}
