import { execFileSync } from 'node:child_process'
import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import fc from 'fast-check'
import { expect, onTestFinished, test } from 'vitest'

import { tempDir } from '../../packages/testkit/src/index.ts'
import { recordResult, RESULTS_VARIABLE, resultsPath, sourceTreeOf, WHOLE_STAGE } from './results.ts'
import { pendingFiles, runRecorded } from './resume.ts'
import { STAGES, stagesNamed, titleOf } from './stages.ts'

const NOTHING = { passed: 0, failed: 0, skipped: 0, tests: [], complaints: [] }

/** A checkout with one stage of three files, each with two tests. */
async function checkout() {
  const folder = await tempDir('resume-')
  onTestFinished(() => folder[Symbol.asyncDispose]())
  const root = folder.path
  execFileSync('git', ['init', '--quiet', root])
  writeFileSync(join(root, '.gitignore'), '.cache/')
  const all = ['a', 'b', 'c']
  const listed = { name: 'unit', listFiles: () => Promise.resolve(all) }
  const start = (stage, resumes) =>
    runRecorded(stage, { root, signal: new AbortController().signal }, { tree: sourceTreeOf(root), resumes })
  return {
    root,
    start,
    edit: (text) => writeFileSync(join(root, 'source.ts'), text),
    pending: (stage = listed) => pendingFiles(stage, root, sourceTreeOf(root)),
    async run({ resumes = true, failing = '', meanwhile = () => {} } = {}) {
      const ran = []
      const run = ({ files = all, env }) => {
        meanwhile()
        ran.push(...files)
        for (const file of files) recordResult(env[RESULTS_VARIABLE], { file, passed: file === failing ? 0 : 2 })
        return Promise.resolve({ ...NOTHING, passed: 2 * files.filter((file) => file !== failing).length })
      }
      const { passed } = await start({ ...listed, run }, resumes)
      return { ran, passed }
    },
  }
}

test('a resumed run repeats only what has not passed, also after a torn record', async () => {
  const tree = await checkout()
  await tree.run({ failing: 'b' })
  appendFileSync(resultsPath(tree.root, sourceTreeOf(tree.root), 'unit'), '\n{"file":"b","pas')
  expect(await tree.pending()).toEqual(['b'])
  expect(await tree.run()).toEqual({ ran: ['b'], passed: 6 })
  expect(await tree.run()).toEqual({ ran: [], passed: 6 })
})

test('a failure revokes an earlier pass', async () => {
  const tree = await checkout()
  await tree.run()
  expect((await tree.run({ resumes: false, failing: 'c' })).ran).toEqual(['a', 'b', 'c'])
  expect(await tree.pending()).toEqual(['c'])
})

test('results count only for the sources on which they ran', async () => {
  const tree = await checkout()
  tree.edit('1')
  await tree.run()
  tree.edit('2')
  expect((await tree.run({ meanwhile: () => tree.edit('3') })).ran).toHaveLength(3)
  tree.edit('2')
  expect(await tree.pending()).toHaveLength(3)
  tree.edit('1')
  expect(await tree.pending()).toEqual([])
})

test.each([
  ['passed', []],
  ['failed', [WHOLE_STAGE]],
  ['skipped', [WHOLE_STAGE]],
])('a stage without files that has %s leaves %j pending', async (result, pending) => {
  const tree = await checkout()
  const stage = { name: 'lint', run: () => Promise.resolve({ ...NOTHING, [result]: 1 }) }
  await tree.start(stage, true)
  expect(await tree.pending(stage)).toEqual(pending)
})

test('--only takes each title of the help, also with a hyphen, and a name for all its parts', () => {
  for (const stage of STAGES) expect(stagesNamed(titleOf(stage))).toEqual([stage])
  expect(stagesNamed('long-unit').map(titleOf)).toEqual(['long unit'])
  expect(stagesNamed('int').map(titleOf)).toEqual(['int postgres', 'int database', 'int other', 'int proxy'])
  expect(stagesNamed('postgres')).toEqual([])
})

test.runIf(process.env.MERIDIAN_SEED)('the seed of the run reaches fast-check', () => {
  expect(fc.check(fc.property(fc.nat(), () => true)).seed).toBe(Number(process.env.MERIDIAN_SEED) | 0)
})
