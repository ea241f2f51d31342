import { makeFolder } from '@meridian/deploy'
import { Analyzer, namedBy, parseCatalog } from '@meridian/postgres/statements'
import { speedLine } from '../speed-line.ts'
import { publish, RESULTS_DIR, resultsText } from './results.ts'

export interface AnalyzerBenchOptions {
  readonly json?: boolean
  readonly out?: string
}

const KNOWN_US_MAX = 15
const [ROUNDS, KNOWN_RUNS, NEW_RUNS] = [15, 5000, 100]
const COLUMNS = ['id', 'project_id', ...Array.from({ length: 28 }, (_, at) => `attribute_${at}`)]
const STATEMENTS = {
  'a short statement': (n: number) => `update checks set attribute_1 = 'up' where project_id = ${n} and id = ${n + 1}`,
  "an ORM's statement of 30 columns": (n: number) =>
    `SELECT ${COLUMNS.map((name) => `"checks"."${name}"`).join(', ')} FROM "checks" ` +
    `WHERE ("checks"."project_id" = ${n} AND "checks"."attribute_1" IN ('up', 'down')) ORDER BY "checks"."id" ASC LIMIT 21`,
}

const TABLE = { schema: 'public', name: 'checks' }
const CATALOG = JSON.stringify({
  listed: [{ ...TABLE, column: 'project_id' }],
  relations: [
    {
      ...TABLE,
      id: '1',
      root: '1',
      view: null,
      uniques: [],
      foreignKeys: [],
      hooks: [],
      columns: COLUMNS.map((name) => ({ name, type: name.endsWith('id') ? 'bigint' : 'text', notNull: true })),
    },
  ],
  routines: [],
  builtIn: [],
  everywhere: [],
})

/** The median CPU time of one run, µs. As in a proxy, each text is decoded anew, and its tenant is read. */
function microseconds(runs: number, textOf: (run: number) => string): number {
  const analyzer = new Analyzer(parseCatalog(CATALOG))
  const rounds = Array.from({ length: ROUNDS }, (_, round) => {
    const texts = Array.from({ length: runs }, (__, at) => Buffer.from(textOf(round * runs + at)))
    const before = process.threadCpuUsage()
    for (const text of texts)
      if (namedBy(analyzer.analyze(text.toString()))?.tenants.length !== 1)
        throw new Error('assertion: it is not pinned')
    const { user, system } = process.threadCpuUsage(before)
    return (user + system) / runs
  })
  return rounds.toSorted((a, b) => a - b)[ROUNDS >> 1] ?? NaN
}

/** `meridian bench analyzer`. @returns the exit code */
export async function benchAnalyzer({ json, out = RESULTS_DIR }: AnalyzerBenchOptions): Promise<number> {
  await makeFolder(out)
  const lines = Object.entries(STATEMENTS).flatMap(([what, textOf]) => [
    speedLine(`${what}, known`, 'µs', microseconds(KNOWN_RUNS, textOf), { most: KNOWN_US_MAX }),
    speedLine(
      `${what}, new`,
      'µs',
      microseconds(NEW_RUNS, (run) => textOf(run).replace('attribute_1', `other_${run}`)),
    ),
  ])
  return publish({ json, out }, 'analyzer', resultsText({}, lines))
}
