import { rmSync } from 'node:fs'

import { passedFiles, recordResult, RESULTS_VARIABLE, resultsPath, sourceTreeOf, WHOLE_STAGE } from './results.ts'
import { titleOf } from './stages.ts'
import type { Stage, StageContext, StageOutcome } from './stages.ts'

/** The files of a stage that have not passed on this source tree. */
export async function pendingFiles(stage: Stage, root: string, tree: string): Promise<readonly string[]> {
  const passed = passedFiles(resultsPath(root, tree, titleOf(stage)))
  return ((await stage.listFiles?.(root)) ?? [WHOLE_STAGE]).filter((file) => !passed.has(file))
}

/**
 * Runs a stage and records what passes. With `resumes`, it runs only the files that have not passed on this source tree, and
 * counts the tests of the other files as passed.
 */
export async function runRecorded(
  stage: Stage,
  context: StageContext,
  { tree, resumes }: { readonly tree: string; readonly resumes: boolean },
): Promise<StageOutcome> {
  const { root, signal } = context
  const path = resultsPath(root, tree, titleOf(stage))
  const earlier = resumes ? [...passedFiles(path).values()].reduce((sum, count) => sum + count, 0) : 0
  const files = earlier > 0 ? await pendingFiles(stage, root, tree) : undefined
  const complaints = earlier > 0 ? [`${earlier} passed in an earlier run on this source tree`] : []
  if (files?.length === 0) return { passed: earlier, failed: 0, skipped: 0, tests: [], complaints }

  const outcome = await stage.run({ ...context, env: { [RESULTS_VARIABLE]: path }, ...(files && { files }) })
  if (stage.listFiles === undefined && !signal.aborted)
    recordResult(path, { file: WHOLE_STAGE, passed: outcome.failed > 0 ? 0 : outcome.passed })
  if (sourceTreeOf(root) !== tree) {
    rmSync(path, { force: true })
    complaints.push('the sources have changed during the run, so --resume will run this stage again')
  }
  return { ...outcome, passed: earlier + outcome.passed, complaints: [...complaints, ...outcome.complaints] }
}
