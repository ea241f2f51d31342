import { readdir, readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { HOME } from '@meridian/cli'
import { MeridianError, messageOf } from '@meridian/topology'
import { withBlocks } from '../documents/marked-blocks.ts'
import { operationFigures } from '../documents/operation-figures.ts'
import { outageFigures } from '../documents/outage-figures.ts'
import { newestFigures, postgresFigures } from '../documents/postgres-figures.ts'
import { resultsBlock } from '../documents/results-blocks.ts'
import { scaleFigures } from '../documents/scale-figures.ts'
import { speedFigures } from '../documents/speed-figures.ts'
import { tlsFigures } from '../documents/tls-figures.ts'
import { upkeepFigures } from '../documents/upkeep-figures.ts'
import { priceHeadline, priceTable } from '../price/price-figures.ts'
import { pausePlot } from '../report/pause-plot.ts'
import { parseResults } from '../report/report-input.ts'
import { renderMatrixSvg, renderReport } from '../report/render-report.ts'
import { renderSpeedPage } from '../report/speed-page.ts'
import { readLines } from '../results-file.ts'
import { RESULTS_DIR, writeResults } from './results.ts'

/** The pages with the figures of the latest runs: for users, and for developers. */
const PAGES = [join(HOME, 'README.md'), join(HOME, 'docs/reference/benchmarks.md'), join(RESULTS_DIR, 'README.md')]
const SPEEDS = 'api console contention definitions idle map region router start'.split(' ')
/** Exit code of `--check` when a file differs from the results. */
const STALE = 1

/** Maps the path of each generated file to its content. */
export async function renderedFigures(): Promise<ReadonlyMap<string, string>> {
  const names = (await readdir(RESULTS_DIR)).filter((name) => name.endsWith('.jsonl'))
  const texts = new Map<string, string>()
  for (const name of names) texts.set(name.replace(/\.jsonl$/, ''), await readResults(join(RESULTS_DIR, name)))
  const rendered = new Map([[join(RESULTS_DIR, 'speed.html'), renderSpeedPage(texts)]])
  const postgres = newestFigures(texts)
  const pause = pausePlot(postgres.map(({ line }) => line))
  if (pause !== undefined) rendered.set(join(RESULTS_DIR, 'pause.svg'), pause)
  for (const [name, text] of texts) {
    if (!name.startsWith('latency-tax-')) continue
    const { run, lines } = parseResults(text)
    rendered.set(join(RESULTS_DIR, `${name}.html`), renderReport(run, lines))
    rendered.set(join(RESULTS_DIR, `${name}.svg`), renderMatrixSvg(run, lines))
  }
  const blockOf = (name: string): string | undefined => {
    if (name === 'repair' || name === 'split') return upkeepFigures(name, texts)
    if (name === 'price') return priceTable(texts.get('price'))
    if (name === 'price-headline') return priceHeadline(texts.get('price'))
    if (name === 'scale') return scaleFigures(texts.get(name))
    if (name === 'operations') return operationFigures(texts.get(name))
    if (name === 'tls') return tlsFigures(texts.get(name))
    if (name === 'outages') return outageFigures(texts)
    if (SPEEDS.includes(name)) return speedFigures(name, texts.get(name))
    if (name === 'headlines' || name === 'postgres') return postgresFigures(postgres, name === 'headlines')
    return resultsBlock(name, texts.get(name))
  }
  for (const page of PAGES) rendered.set(page, withBlocks(await readFile(page, 'utf8'), blockOf))
  return rendered
}

/** @throws MeridianError CONFIG_INVALID with the path and line of half a file, as a crash or a merge leaves it */
export async function readResults(path: string): Promise<string> {
  const text = await readFile(path, 'utf8')
  try {
    readLines(text, (json) => json)
  } catch (cause) {
    const what = `${path} is damaged at ${messageOf(cause).split(':')[0]}; run the benchmark again, or restore the file from git`
    throw new MeridianError('CONFIG_INVALID', what, { details: { file: path }, cause })
  }
  return text
}

/** `meridian bench render`. @returns the exit code */
export async function benchRender({ check = false }: { readonly check?: boolean }): Promise<number> {
  const stale: string[] = []
  for (const [path, content] of await renderedFigures()) {
    const present = await readFile(path, 'utf8').catch(() => undefined)
    if (present === content) continue
    stale.push(relative(HOME, path))
    if (!check) await writeResults(join(path, '..'), new Map([[path.slice(path.lastIndexOf('/') + 1), content]]))
  }
  const said = stale.length === 0 ? 'all files match bench/results' : stale.join('\n')
  process.stdout.write(`${said}\n`)
  return check && stale.length > 0 ? STALE : 0
}
