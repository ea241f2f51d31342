import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

import { expect, onTestFinished, test } from 'vitest'

const PARTS = ['needs', 'postgres'].map((part) => `. '${join(import.meta.dirname, `${part}.sh`)}'`).join('\n')
const ENV = { ...process.env, MERIDIAN_HOME: join(import.meta.dirname, '../..') }
const holds = (condition: string): boolean =>
  execFileSync('sh', ['-eu', '-c', `${PARTS}\nif ${condition}; then echo yes; fi`], { encoding: 'utf8', env: ENV }) !==
  ''

test.each([
  ['up', false],
  ['--data DIR up --postgres', true],
  ['up --postgres --help', false],
  ['demo', true],
  ['demo --places 1000 --json', true],
  ['demo --act up move', true],
  ['demo --act=verify', true],
  ['demo --act transfer loss', false],
  ['--data postgres demo --act=reference', false],
  ['bench postgres', true],
  ['bench price', true],
  ['bench moves', false],
  ['drill run lose-region --lab', false],
  ['drill run lose-region --set workload.kind=postgres', true],
  ['drill run lose-database --lab', true],
  ['drill run "$MERIDIAN_HOME/chaos/drills/fill-slot.yaml"', true],
  ['drill random --seed 7', true],
  ['drill random --seed 7 --dry-run', false],
  ['test', true],
  ['postgres check shop', false],
])('whether "%s" needs PostgreSQL: %s', (words, needs) => {
  expect(holds(`needs_postgres ${words}`)).toBe(needs)
})

test.each([
  ['postgres (PostgreSQL) 15.20 (Debian 15.20-0+deb12u1)', true],
  ['postgres (PostgreSQL) 19beta1', true],
  ['postgres (PostgreSQL) 14.9', false],
  ['error while loading shared libraries', false],
])('whether a server that says "%s" will do: %s', (answer, isEnough) => {
  const folder = mkdtempSync(join(tmpdir(), 'meridian-launcher-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'bin'))
  for (const name of ['initdb', 'postgres'])
    writeFileSync(join(folder, 'bin', name), `#!/bin/sh\necho '${answer}'\n`, { mode: 0o755 })
  expect(holds(`postgres_runs '${join(folder, 'bin')}'`)).toBe(isEnough)
})

test.each([
  ['test', '17 15', true, '/17'],
  ['test', '15', true, '/18'],
  ['test', '15', false, '/15'],
  ['test tests/long/postgres', '17', true, '/17'],
  ['test --all', '15', true, '/18:/15'],
  ['test --only int,oldest', '16', true, '/16:/15'],
  ['up --postgres', '15', true, '/15'],
  ['up --postgres', '18 15', true, '/18:/15'],
  ['up --postgres', '', true, '/18'],
  ['up --postgres', '', false, '/15'],
])('"%s" with the versions "%s", and micromamba: %s, gets %s', (words, present, hasConda, folders) => {
  const machine = `cache=/cache MERIDIAN_POSTGRES= present='${present}'
    has_conda() { ${hasConda}; }
    postgres_present() { for each in $present; do echo "$each /$each"; done | sort -nr; }
    obtain_in_place() { package=\${5:-debian=15}; present="$present \${package#*=}"; }`
  const script = `${PARTS}\n${machine}\ncommand_of ${words}; hand_over_postgres ${words}; printenv MERIDIAN_POSTGRES`
  expect(execFileSync('sh', ['-eu', '-c', script], { encoding: 'utf8' }).trim()).toBe(folders)
})
