import { canMap, crossesPole, markup, mean, ms, ratio, table, worldMap } from '@meridian/tax/page'
import type { Markup } from '@meridian/tax/page'
import { breakdownOf } from './breakdown.ts'
import { aboveFloorPlot, floorPlot } from './floor-plot.ts'
import { cellTax, heatMap } from './heat-map.ts'
import { hierarchyPanel } from './hierarchy-panel.ts'
import type { HierarchyGain } from './hierarchy-panel.ts'
import type { CellLine, RunHeader } from './report-input.ts'
import { linkMs, regionLosses } from './round-trips.ts'
import type { RoundTrips } from './round-trips.ts'
import { PART_TITLES, stackedBars } from './stacked-bars.ts'
import {
  asTable,
  breakdownTable,
  calibrationTable,
  cellTable,
  floorTable,
  hierarchyTable,
  matrixTable,
} from './tables.ts'
import { isUsable, matrixCells, operationsOf, rankedRows } from './tax-matrix.ts'
import type { TaxMatrix } from './tax-matrix.ts'

const figure = (title: string, content: Markup, fallback: Markup): Markup =>
  markup`<figure><figcaption>${title}</figcaption><div class="wide" tabindex="0">${content}</div>${asTable(fallback)}</figure>`

const p50Table = (matrix: TaxMatrix): Markup =>
  matrixTable(matrix, (cell) => `${ms(cell.oursP50Ms)} (floor ${ms(cell.floorMs)})`)

export const matrixSection = (matrix: TaxMatrix): Markup =>
  markup`<section><h2>The region of the leader matters most</h2><p>Median of one ${matrix.operation.replaceAll('-', ' ')} for every region of the global leader and every client region. Below each value is the least that the calibrated links allow.</p><div class="pair">${figure('Measured median, ms', heatMap(matrix, { id: 'map-p50', value: 'p50' }), p50Table(matrix))}${figure(
    'The tax: measured over floor',
    heatMap(matrix, { id: 'map-tax', value: 'tax' }),
    matrixTable(matrix, (cell) => ratio(cellTax(cell))),
  )}</div></section>`

export const floorSection = (matrix: TaxMatrix): Markup =>
  markup`<section><h2>Measured against the floor</h2><p>The floor is the round trip to the leader plus the leader's round trip to its nearest majority. Only noise can be below the line. The second chart subtracts the floor and shows the remaining milliseconds.</p><div class="pair">${figure('Measured time and floor', floorPlot(matrix, 'plot-floor'), floorTable(matrix))}${figure('What is left above the floor', aboveFloorPlot(matrix, 'plot-above'), floorTable(matrix))}</div></section>`

export function mapSection(run: RunHeader, matrix: TaxMatrix): Markup | null {
  if (!canMap(run.regions)) return null
  const best = rankedRows(matrix)[0]
  const map = worldMap({
    id: 'map-world',
    title: 'Regions and calibrated round trips',
    regions: matrix.rows.map((row) => ({
      place: row.leader,
      costMs: row.cost?.meanMs ?? null,
      note: row.cost === null ? 'not ranked' : `mean ${ms(row.cost.meanMs)} ms`,
    })),
    rttMs: (a, b) => linkMs(run.calibration, a, b, (link) => link.measuredMs),
    bestLeader: best?.leader.id ?? null,
  })
  return markup`<section><h2>The links</h2><p>Each line has the measured round trip of the link, ms. The area of a dot is the average cost of a commit with the leader in that region${best === undefined ? null : markup`; the cheapest region, ${best.leader.displayName}, and its links are highlighted`}.${crossesPole(run.regions) ? '  A link that leaves the map at the top crosses the pole and comes back beside it.' : null}</p>${figure('Round trips between regions', map, calibrationTable(run))}</section>`
}

export function breakdownSection(run: RunHeader, matrix: TaxMatrix, trips: RoundTrips): Markup | null {
  const nameOf = (id: string): string => run.regions.find((region) => region.id === id)?.displayName ?? id
  const cells = matrixCells(matrix)
    .filter(isUsable)
    .flatMap((cell) => {
      const breakdown = breakdownOf(cell, run.machine, run.regions, trips)
      return breakdown === null
        ? []
        : [{ leader: nameOf(cell.leaderRegion), client: nameOf(cell.clientRegion), breakdown }]
    })
  if (cells.length === 0) return null
  const clamped = cells.flatMap(({ leader, client, breakdown }) =>
    breakdown.clamped.map(({ part, ms: amount }) => ({ leader, client, part: PART_TITLES[part], amount })),
  )
  const notes =
    clamped.length === 0
      ? null
      : markup`<p class="note">† The parts are differences of medians, so a small part can be below zero. Such a part is not drawn, and the bar is longer than the median by this amount: ${clamped.map(({ leader, client, part, amount }, index) => markup`${index === 0 ? '' : '; '}${part} ${ms(amount, 2)} ms (leader ${leader}, client ${client})`)}.</p>`
  const light = trips.fibre === null ? markup`  Coordinates are missing, so light is included in path.` : null
  return markup`<section><h2>Where the time goes</h2><p><b>Light</b> is the floor with a straight fibre between the regions; <b>path</b> is the extra time of real routes. <b>Emulation</b> is extra time of this lab, which a real deployment does not have. The rest is one <b>fsync</b>, <b>etcd</b> and <b>Meridian</b>.${light}</p>${figure('Parts of each median', stackedBars(cells, 'bars'), breakdownTable(cells))}${notes}</section>`
}

export function hierarchySection(gains: readonly HierarchyGain[]): Markup | null {
  if (gains.length === 0) return null
  return markup`<section><h2>What the regional tier saves</h2><p>A shard changes its leader inside its region. In the region's own etcd, this change needs no traffic between regions. In one etcd over all regions, the same change would be a global commit.</p>${figure('One commit of a change of leader, p50 (logarithmic)', hierarchyPanel(gains, 'panel-hierarchy'), hierarchyTable(gains))}</section>`
}

/** How the floors are computed, by the example of one cell per operation. */
function floorReasons(lines: readonly CellLine[]): Markup {
  const reasons = operationsOf(lines).flatMap((operation) => {
    const line = lines.find((each) => each.operation === operation && each.floorReason !== '')
    return line === undefined
      ? []
      : [
          markup`<li>${operation}, leader ${line.leaderRegion}, client ${line.clientRegion}: ${line.floorMs === null ? 'not known' : `${ms(line.floorMs, 2)} ms`}, ${line.floorReason}</li>`,
        ]
  })
  return reasons.length === 0
    ? markup``
    : markup`<details><summary>What the floors are made of</summary><ul>${reasons}</ul></details>`
}

/** One row per operation, with the leader in the cheapest region of the main operation. */
export function operationsSection(lines: readonly CellLine[], leader: string | null): Markup {
  const rows = operationsOf(lines).flatMap((operation) => {
    const all = lines.filter(
      (line) => line.operation === operation && (leader === null || line.leaderRegion === leader),
    )
    // Measured under another leader only.
    if (all.length === 0) return []
    const own = all.filter(isUsable)
    if (own.length === 0) return [[operation, `0 of ${all.length}`, '–', '–', '–', '–', '–', '–']]
    const average = (of: (line: CellLine) => number | null): number | null => {
      const values = own.map(of)
      return values.some((value) => value === null) ? null : mean(values.filter((value) => value !== null))
    }
    const gaps = own.flatMap((line) => line.largestGapMs ?? [])
    return [
      [
        operation,
        `${own.length} of ${all.length}`,
        ms(average((line) => line.floorMs)),
        ms(
          average((line) => line.rawP50Ms),
          2,
        ),
        ms(
          average((line) => line.oursP50Ms),
          2,
        ),
        ms(
          average((line) => line.oursP99Ms),
          2,
        ),
        ratio(average(cellTax)),
        gaps.length === 0 ? '–' : ms(Math.max(...gaps)),
      ],
    ]
  })
  return markup`<section><h2>Every operation</h2><p>${leader === null ? 'Means over all usable cells' : 'Means over the client regions, with the leader in the cheapest region'}, ms; the gap is the longest time between two successes in any of the cells.</p>${table([{ title: 'operation', words: true }, ...['usable cells', 'floor', 'raw p50', 'ours p50', 'ours p99', 'tax', 'largest gap'].map((title) => ({ title }))], rows)}${floorReasons(lines)}</section>`
}

export function lossSection(run: RunHeader, trips: RoundTrips, measured: readonly CellLine[]): Markup | null {
  const losses =
    trips.measured === null
      ? []
      : regionLosses(
          run.regions.map((region) => region.id),
          trips.measured,
        )
  if (losses.length === 0 && measured.length === 0) return null
  const nameOf = (id: string): string => run.regions.find((region) => region.id === id)?.displayName ?? id
  const computed =
    losses.length === 0
      ? null
      : markup`<h3>Computed from the calibrated links</h3>${table(
          [
            { title: 'lost', words: true },
            { title: 'best new leader', words: true },
            { title: 'mean floor of the others, ms' },
            { title: 'the same before, ms' },
            { title: 'factor' },
          ],
          losses.map((loss) => [
            nameOf(loss.lost),
            nameOf(loss.bestLeader),
            ms(loss.bestMeanMs),
            ms(loss.wholeMeanMs),
            `${ratio(loss.bestMeanMs / loss.wholeMeanMs, 2)} ×`,
          ]),
        )}`
  const cells =
    measured.length === 0
      ? null
      : markup`<h3>Measured, the leader's nearest other voter dead</h3>${cellTable(measured)}`
  return markup`<section><h2>One region down</h2><p>A majority still needs the same number of voters, so a more distant one must answer and the floor rises.</p>${computed}${cells}</section>`
}

export function cellsSection(lines: readonly CellLine[], main: string): Markup {
  const rejected = lines.filter((line) => line.rejected !== null).length
  const groups = operationsOf(lines).map((operation) => {
    const own = lines.filter((line) => line.operation === operation)
    const bad = own.filter((line) => line.rejected !== null).length
    return markup`<details${operation === main ? markup` open` : null}><summary>${operation}: ${own.length} cells${bad === 0 ? null : `, ${bad} rejected`}</summary>${cellTable(own)}</details>`
  })
  return markup`<section><h2>Every cell</h2><p>As recorded, in ms. ${rejected === 0 ? 'None was rejected.' : `${rejected} of ${lines.length} were rejected: they are struck through, have a reason, and are not used above.`}</p>${groups}</section>`
}

export const methodSection = (run: RunHeader): Markup =>
  markup`<section><h2>Method and its limits</h2>
<p>A commit by majority takes at least the round trip from the client to the leader plus the leader's round trip to the voter that completes its majority. That floor is computed from round trips calibrated through the same links the operations take, not from nominal ones. Straight fibre carries light at 4.897 µs per km, one way.</p>
<p>Each cell holds four interleaved runs: direct, through links without delay, raw etcd with delay, and the product's API with delay. Operations have a schedule, and their time counts from the scheduled start, so a stall is included. A cell is rejected if a link moved by more than 0.5 ms or 1 % between calibrations, if the leader changed, if an operation failed, or if the driver's event loop was more than 5 ms late at p99.</p>
<ul class="plain"><li>The links emulate only delay. There is no packet loss, no jitter and no delay of the TCP handshake. TCP ends at each proxy, so congestion windows do not depend on the distance.</li><li>All servers and the driver share one machine, so high percentiles include noise of its scheduler.</li><li>Parts of a median are differences of medians, with an error of some tenths of a millisecond.</li><li>The round trips come from the topology file. Your network has others: measure it.</li></ul>
<h3>Machine</h3><dl>${[
    ['processor', `${run.machine.cpu}, ${run.machine.cores} cores`],
    ['memory', `${run.machine.memoryGb} GB`],
    ['kernel', run.machine.kernel],
    ['Node', run.machine.node],
    ['etcd', run.machine.etcd],
    ['fsync', `p50 ${ms(run.machine.fsyncP50Ms, 3)} ms, p99 ${ms(run.machine.fsyncP99Ms, 3)} ms`],
  ].map(([name, value]) => markup`<dt>${name ?? ''}</dt><dd>${value ?? ''}</dd>`)}</dl>
<h3>Parameters</h3><dl>${Object.entries(run.parameters).map(([name, value]) => markup`<dt>${name}</dt><dd>${typeof value === 'string' ? value : (JSON.stringify(value) ?? '–')}</dd>`)}</dl></section>`
