import { countWord, markup, mean, ms, ratio } from '@meridian/tax/page'
import type { Markup } from '@meridian/tax/page'
import { less, middleOf } from '../distribution.ts'
import { cellTax } from './heat-map.ts'
import { isUsable, matrixCells, rankedRows } from './tax-matrix.ts'
import type { TaxMatrix } from './tax-matrix.ts'

export interface Finding {
  readonly title: Markup
  readonly sentence: Markup
  /** The figures of the sentence, each with a label. */
  readonly figures: readonly { readonly value: string; readonly label: string }[]
}

/** Computes the main result of the matrix; regions with an incomplete row are not ranked. */
export function findingOf(matrix: TaxMatrix): Finding {
  const ranked = rankedRows(matrix)
  const [best] = ranked
  const dearest = ranked.at(-1)
  const total = matrix.regions.length
  const holes = total - ranked.length
  if (best === undefined || dearest === undefined) {
    return {
      title: markup`What a global commit costs`,
      sentence: markup`No region of the leader has a complete row of usable cells, so there is no ranking. The measured cells follow, with the reasons for rejected ones.`,
      figures: [],
    }
  }
  const factor = dearest.cost.meanMs / best.cost.meanMs
  const overFloor = best.cost.meanMs / best.cost.meanFloorMs
  const steadiest = ranked.toSorted((a, b) => a.cost.worstMs - b.cost.worstMs)[0] ?? best
  const wrong =
    ranked.length < 2
      ? null
      : markup`  With the leader in ${dearest.leader.displayName} it would take ${ms(dearest.cost.meanMs)} ms, <b>${ratio(factor, 1)} times as much</b>. Only placement changes this, not faster code.`
  const worst =
    steadiest.leader.id === best.leader.id
      ? null
      : markup`  For the slowest client, ${steadiest.leader.displayName} is the best region: ${ms(steadiest.cost.worstMs)} ms instead of ${ms(best.cost.worstMs)} ms.`
  const unranked =
    holes === 0
      ? null
      : markup` ${capital(countWord(holes))} of ${countWord(total)} places ${holes === 1 ? 'is' : 'are'} not ranked, because of rejected or missing cells.`
  const usable = matrixCells(matrix).filter(isUsable)
  const taxes = usable.flatMap((cell) => cellTax(cell) ?? [])
  const middle = middleOf(usable.map((cell) => less(cell.oursP50Ms, cell.rawP50Ms)))
  return {
    title: markup`A global commit takes ${ms(best.cost.meanMs, 0)} ms with the leader in ${best.leader.displayName}; distance alone takes ${ms(best.cost.meanFloorMs, 0)}`,
    sentence: markup`With the leader in <b>${best.leader.displayName}</b> the median commit takes <b>${ms(best.cost.meanMs)} ms</b> on average over ${countWord(total)} client regions, ${ratio(overFloor)} times the least that the measured links allow.${wrong}${worst}${unranked}`,
    figures: [
      { value: `${ms(best.cost.meanMs)} ms`, label: `mean of the medians, leader in ${best.leader.displayName}` },
      ...(ranked.length < 2
        ? []
        : [
            {
              value: `${ratio(factor, 2)} ×`,
              label: `cost of the most expensive region, ${dearest.leader.displayName}`,
            },
          ]),
      ...(taxes.length === 0
        ? []
        : [{ value: `${ratio(mean(taxes))} ×`, label: 'tax ratio: measured over floor, mean of all usable cells' }]),
      ...(middle === null
        ? []
        : [
            {
              value: `${middle < 0 ? '−' : '+'}${ms(Math.abs(middle), 2)} ms`,
              label: 'Meridian minus raw etcd, median of cells',
            },
          ]),
    ],
  }
}

const capital = (word: string): string => word.slice(0, 1).toUpperCase() + word.slice(1)
