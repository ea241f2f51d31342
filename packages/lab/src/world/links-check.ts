import { MeridianError } from '@meridian/topology'

import { calibrationBoundMs } from '../calibrate.ts'
import type { Calibration } from '../calibrate.ts'
import type { CanaryReport } from '../canary.ts'
import type { Lab } from '../lab.ts'
import { canaryRounds } from './canary-rounds.ts'

/** Number of calibrations to try; one can fail because the machine was busy. */
const CALIBRATIONS_MAX = 8
/** From this calibration on, the fastest round trips are enough. */
const BUSY_AFTER = 3

/**
 * Measures the links until they match the matrix. On a busy machine all medians rise, although the links are correct.
 * Then one round trip of each pair must have been within the bound. It is the `minMs` of its row, and the returned
 * calibration is not `ok`.
 *
 * @throws MeridianError CALIBRATION_FAILED with the pairs out of bound.
 */
export async function calibrated(
  lab: Pick<Lab, 'calibrate'>,
  options: { readonly samples?: number; readonly signal: AbortSignal; readonly note: (text: string) => void },
): Promise<Calibration> {
  const provenMs = new Map<string, number>()
  for (let attempt = 1; ; attempt++) {
    const calibration = await interruptible(
      lab.calibrate(options.samples === undefined ? {} : { samples: options.samples }),
      options.signal,
    )
    if (calibration.ok) return calibration
    const wrong = calibration.rows
      .filter((row) => !row.withinBound)
      .map(({ source, target, nominalMs, measuredMs }) => {
        const boundMs = calibrationBoundMs(nominalMs).toFixed(1)
        return `${source} to ${target}: configured ${nominalMs} ms, measured ${measuredMs.toFixed(1)} ms, bound ${boundMs} ms`
      })
    for (const { source, target, nominalMs, minMs } of calibration.rows)
      if (Math.abs(minMs - nominalMs) <= calibrationBoundMs(nominalMs)) provenMs.set(`${source} ${target}`, minMs)
    if (attempt >= BUSY_AFTER && provenMs.size === calibration.rows.length) {
      options.note('the links are correct, but the machine is busy: times are longer than on an idle one')
      const rows = calibration.rows.map((row) => ({
        ...row,
        minMs: provenMs.get(`${row.source} ${row.target}`) ?? row.minMs,
      }))
      return { ...calibration, rows }
    }
    if (attempt === CALIBRATIONS_MAX) {
      throw new MeridianError(
        'CALIBRATION_FAILED',
        `the links differ from the configured round trips, ${attempt} times in a row; is the machine busy?\n${wrong.join('\n')}`,
      )
    }
    options.note(
      `calibration ${attempt} of at most ${CALIBRATIONS_MAX} was out of bounds for ${wrong.length} of ${calibration.rows.length} links`,
    )
  }
}

/**
 * Cuts every pair once and checks that nothing crosses.
 *
 * @throws MeridianError LINK_LEAK with what crossed, or with the pairs that did not heal.
 */
export async function canaries(
  lab: Pick<Lab, 'regions' | 'canary'>,
  options: { readonly signal: AbortSignal; readonly report: (report: CanaryReport) => void },
): Promise<CanaryReport[]> {
  // Only the cuts take turns. Connecting before and the echo after take round trips too.
  let healed: Promise<unknown> = Promise.resolve()
  const running = canaryRounds(lab.regions).flatMap((round) => {
    const turn = healed
    const ofRound = round.map(([a, b]) => {
      const cut = Promise.withResolvers<void>()
      const report = lab.canary(a, b, 'blackhole', (cutAndHeal) => turn.then(cutAndHeal).then(cut.resolve))
      return { report, isHealed: Promise.race([cut.promise, report]) }
    })
    healed = Promise.all(ofRound.map(({ isHealed }) => isHealed))
    // A failure ends the later rounds; its own report tells it.
    healed.catch(() => {})
    return ofRound.map(({ report }) => report)
  })
  const reports = await interruptible(Promise.all(running), options.signal)
  for (const report of reports) options.report(report)
  const lines = reports
    .filter((report) => !report.ok)
    .map(({ a, b, leaks, healed: crosses }) =>
      [`${a} - ${b}`, ...leaks, ...(crosses ? [] : ['nothing crosses after the heal'])].join(': '),
    )
  if (lines.length > 0)
    throw new MeridianError('LINK_LEAK', `some links did not cut or did not heal\n${lines.join('\n')}`)
  return reports
}

/**
 * Runs `work`, but rejects when `signal` aborts. The caller then disposes of the lab, which makes the abandoned work
 * fail.
 *
 * @throws MeridianError INTERRUPTED.
 */
export async function interruptible<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  const { promise: aborted, reject } = Promise.withResolvers<never>()
  const onAbort = () => reject(new MeridianError('INTERRUPTED', 'interrupted while the cluster was starting'))
  if (signal.aborted) onAbort()
  else signal.addEventListener('abort', onAbort, { once: true })
  // Abandoned work may fail later; nobody handles that error.
  work.catch(() => {})
  try {
    return await Promise.race([work, aborted])
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}
