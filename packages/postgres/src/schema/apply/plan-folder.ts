import { digestOf, MeridianError, quoted, tableKey } from '@meridian/topology'
import { isRefused } from '../definitions/problem.ts'
import type { Problem } from '../definitions/problem.ts'
import { definitionOf } from '../definitions/schema.ts'
import type { Schema } from '../definitions/schema.ts'
import { orderOf } from './folder.ts'
import type { Folder, Migration } from './folder.ts'
import { pendingIn } from './pending.ts'
import { planVersion } from './plan-version.ts'
import type { Plan } from './plan-version.ts'
import type { AppliedFile, PlannedVersion } from './planned-version.ts'
import type { SchemaState } from './stored-version.ts'

// The top of the planner behind `meridian schema plan`, `apply` and `baseline`. Each pending migration file becomes one
// schema version, and is planned against the schema that the previous file leaves. No database is queried. A label is the
// version in a file's name.

export interface FolderPlan {
  /** One plan for each pending migration. The list ends at the first refused one, because later files depend on it. */
  readonly plans: readonly Plan[]
  /** The problems of the folder itself. Each plan lists the problems of its own file. */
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

/** Plans the migrations that have not been applied according to `state`, the stored schema and its history. */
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

/** Builds a baseline: a version without steps, which accepts the existing tables and records these files as applied. */
export function baselineOf(schema: Schema, files: readonly AppliedFile[]): PlannedVersion {
  const tables = [...schema.tables()].toSorted((a, b) => (tableKey(a) < tableKey(b) ? -1 : 1))
  const baseline = digestOf(JSON.stringify(tables.map((table) => definitionOf(table).sql)))
  return { label: files.at(-1)?.label ?? '0', description: 'baseline', files, baseline, steps: [] }
}
