import { readFile } from 'node:fs/promises'
import { createProgram } from '@meridian/cli'
import { describe, expect, it } from 'vitest'
import { drillSchema, show } from '../commands/drill-files.ts'
import { refusalsOf } from '../run/preflight.ts'
import { catalogue, parseDrill, readDrill } from './read-drill.ts'
import { isWhole, stepText } from './step-kinds.ts'

const withSteps = (...steps: string[]) => `name: mine\nsteps:\n${steps.map((step) => `  - ${step}\n`).join('')}`
const parse = (text: string, ...settings: string[]) => parseDrill(text, 'mine.yaml', settings).drill
const SMALL = withSteps('lose: {}', 'until: taken-over')

describe('a drill file', () => {
  it('needs only a name and steps', () => {
    expect(parse(SMALL)).toMatchObject({
      region: '$follower',
      workload: { kind: 'registers', from: 'all' },
      objectives: { lostWrites: 0 },
      steps: [
        { name: 'lose', with: { region: '$region', for: 300_000 } },
        { name: 'until', with: 'taken-over' },
      ],
    })
  })

  it.each([
    [withSteps('loose: {}'), /^mine.yaml:3:5 steps\[0\].loose: unknown key; use one of: wait, until, heal, lose/],
    [withSteps('wait: 10'), /^mine.yaml:3:11 steps\[0\].wait: write it like 30s or 250ms$/],
    [withSteps('wait: soon'), /^mine.yaml:3:11 steps\[0\].wait: "soon" is not a duration: write 30s/],
    [withSteps('migrate'), /^mine.yaml:3:5 steps\[0\]: write a colon and a value after migrate; \{\} stands/],
    [withSteps('migrate:'), /steps\[0\].migrate: write \{\} for the defaults, or keys with values/],
    [withSteps('kill: eu-west'), /^mine.yaml:3:11 steps\[0\].kill: write keys with values; the keys are: region, for/],
    [withSteps('kill: { for: 2h }'), /^mine.yaml:3:18 steps\[0\].kill.for: at most 1h/],
    [withSteps('kill: { region: $hair }'), /:3:21 .*one of \$region, \$heir/],
    [withSteps('{ wait: 1s, lose: {} }'), /:3:5 steps\[0\]: a step is one word/],
    [withSteps('run: { command: [a] }'), /:3:10 steps\[0\].run.undo: write a list of arguments/],
    [withSteps('run: { command: a b, undo: [c] }'), /:3:21 steps\[0\].run.command: write a list of arguments/],
    [withSteps('until: taken-over'), /:3:5 steps\[0\]: put a fault before it/],
    [withSteps('fail-over: {}'), /:3:5 steps\[0\]: put a fault before it/],
    [`${SMALL}policy: { maxLag: 2s }`, /policy.maxLag: a lag limit is at least 15s/],
    [`${SMALL}policy: { maxLag: any, budget: 1m }`, /a budget needs failover: manual/],
    [withSteps('isolate: { node: "" }'), /node: name one, or leave the key out/],
    [withSteps('kill: { process: leader, node: n1 }'), /cannot narrow down leader/],
    [withSteps('cut: { from: $region }'), /the other end/],
    [withSteps('promote: {}'), /it needs workload: \{ kind: postgres \}/],
    [`${withSteps('change-password: {}')}workload: { kind: postgres }`, /it needs .*writes: all/],
    [withSteps('stop: { process: postgres }'), /steps\[0\].stop.process/],
    [`${SMALL}lab: { synchronous: true }`, /lab.synchronous: it needs workload/],
    [withSteps('merge: {}'), /put a step split before merge/],
    [`${SMALL}workload: { kind: command }`, /:5:11 workload: kind: command and the field command go together/],
    [`${SMALL}objectives: { rto: 1s }`, /:5:15 objectives.rto: unknown key; use one of: recoveryTime/],
    ['name: ../up\nsteps: [wait: 1s]', /:1:7 name: use up to 63/],
  ])('with a mistake gets line, column and remedy: %j', (text, message) => {
    expect(() => parse(text)).toThrow(message)
  })

  it('is changed by settings', () => {
    const drill = parse(
      SMALL,
      'region=eu-west',
      'objectives.recoveryTime=5s',
      'steps.0.lose.for=1m',
      'workload.from=[a, b]',
    )
    expect(drill).toMatchObject({
      region: 'eu-west',
      objectives: { recoveryTime: 5000 },
      workload: { from: ['a', 'b'] },
      steps: [{ with: { for: 60_000 } }, {}],
    })
  })

  it.each([
    ['region', /^--set region: write FIELD=VALUE/],
    ['regoin=eu-west', /^--set regoin: unknown key; use one of: name/],
    ['workload.rate=0', /^--set workload.rate: /],
    ['steps.7.wait=1s', /the file has no steps.7/],
    ['name.first=a', /^--set name.first=a: /],
    ['region=[', /not YAML/],
    ['region=*a', /not YAML/],
    ['region= ', /write FIELD=VALUE/],
  ])('refuses the setting %s', (setting, message) => {
    expect(() => parse(SMALL, setting)).toThrow(message)
  })
})

describe('a step', () => {
  it.each([
    ['lose: {}', 'lose $region', true, undefined],
    ['evacuate: {}', 'evacuate $region', false, undefined],
    ['crash: { process: leader }', 'crash leader of $region', false, undefined],
    ['isolate: { node: n1 }', 'isolate n1 of $region', false, undefined],
    ['isolate: {}', 'isolate $region', true, /--accept-loss/],
    ['crash: {}', 'crash $region', true, /--accept-loss/],
    ['run: { command: [a, 0755, 1.10], undo: [true], cutsOff: false }', 'run a 0755 1.10', false, /--accept-loss/],
    ['cut: { from: b, direction: in }', 'cut $region from b, inbound only', false, /needs a lab/],
    ['stop: { process: agent, region: $home }', 'stop agent of $home', false, /needs a lab/],
    ['drain: {}', 'evacuate $region', false, undefined],
    ['kill: { zone: z }', 'kill zone z of $region', false, /needs a lab/],
  ])('%s', (written, text, whole, refusal) => {
    const drill = parse(withSteps(written), 'region=a')
    expect([stepText(drill.steps[0]), isWhole(drill.steps[0])]).toEqual([text, whole])
    const refusals = (isLab: boolean, acceptLoss: boolean) => refusalsOf(drill, { isLab, acceptLoss })
    expect(refusals(false, false)).toEqual(refusal === undefined ? [] : [expect.stringMatching(refusal)])
    expect(refusals(true, false)).toEqual([])
    expect(refusals(false, true).join('')).not.toContain('--accept-loss')
  })

  it('runs in synchronous mode only in a lab of its own', () => {
    const drill = parse(SMALL, 'workload.kind=postgres', 'lab.synchronous=true')
    const refusals = (isOwnLab: boolean) => refusalsOf(drill, { isLab: true, acceptLoss: false, isOwnLab })
    expect([refusals(true), refusals(false)]).toEqual([[], [expect.stringContaining('use --lab')]])
  })

  it('runs on a deployment only in a region that the user has named', () => {
    expect(refusalsOf(parse(SMALL), { isLab: false, acceptLoss: true })).toEqual([
      expect.stringContaining('--set region='),
    ])
  })
})

describe('the catalogue', () => {
  it('has valid drills, named as their files', async () => {
    const names = await catalogue()
    expect(names).toContain('lose-region')
    for (const name of names) expect((await readDrill(name)).drill).toMatchObject({ name, description: /\S/ })
  })

  it('is shown as a file that can be read again', async () => {
    let text = ''
    const stdout = { write: (chunk: unknown) => (text += String(chunk)) }
    await show(createProgram({ version: '1', env: {}, write: { stdout, stderr: stdout } }).context(), 'lose-region', {})
    expect(parse(text)).toEqual((await readDrill('lose-region')).drill)
  })

  it('has the schema that `drill show --schema` prints', async () => {
    const file = new URL('../../../../chaos/drills/drill.schema.json', import.meta.url)
    expect(JSON.parse(await readFile(file, 'utf8'))).toEqual(drillSchema())
  })
})
