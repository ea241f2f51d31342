import { join } from 'node:path'
import { writeFile } from 'node:fs/promises'
import { tempDir } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { HOME } from '../../paths.ts'
import { planJson, planLines } from './plan-lines.ts'
import { planPage } from './plan-page.ts'
import { planOf } from './plan.ts'
import type { PlanQuestion } from './plan.ts'

const AWS = join(HOME, 'regions/wan/aws.yaml')
const layout = { width: 100, paint: (_: string, text: string) => text }
const question: PlanQuestion = { matrix: AWS, size: 3, objective: 'mean' }

/** The answer to a question about the table in `text`. */
async function planOfTable(text: string, more: Partial<PlanQuestion> = {}, name = 'rtts.csv') {
  await using folder = await tempDir('plan')
  const matrix = join(folder.path, name)
  await writeFile(matrix, text)
  return await planOf({ ...question, matrix, ...more })
}

describe('tax plan', () => {
  it('recommends voters and a leader, compares them with the best and the worst choice, and shows the loss of each region', async () => {
    const answer = await planOf({ ...question, clients: 'us-east=3,eu-west' })
    expect(planLines(answer, layout)).toEqual([
      'clients  us-east 75%, eu-west 25%',
      'voters   us-east, eu-west, us-west',
      'leader   us-east: a commit takes at least 88.1 ms on average, 141.0 ms for the farthest client',
      '',
      'choice  leader        other voters           mean ms  farthest  x best',
      'best    us-east       eu-west, us-west          88.1     141.0    1.00',
      '2.      eu-west       us-east, us-west         123.4     141.0    1.40',
      '3.      us-west       us-east, eu-west         158.7     199.8    1.80',
      '4.      ap-northeast  ap-southeast, us-west    242.4     281.4    2.75',
      '5.      ap-southeast  ap-northeast, us-west    300.5     312.8    3.41',
      'worst   ap-southeast  eu-west, us-east         410.1     422.4    4.65',
      '',
      'led from  mean ms  farthest  quorum  us-east  eu-west',
      'us-east      88.1     141.0    70.5     70.5    141.0',
      'eu-west     123.4     141.0    70.5    141.0     70.5',
      'us-west     158.7     199.8    72.5    145.0    199.8',
      '',
      'if this fails  leader   mean ms  farthest',
      'us-east        eu-west    127.3     127.3',
      'eu-west        us-east     72.5      72.5',
      'us-west        us-east     88.1     141.0',
    ])
    expect(planJson(answer)).toMatchObject({
      chosen: { voters: ['us-east', 'eu-west', 'us-west'], leader: 'us-east' },
      worst: { leader: 'ap-southeast' },
      regionDown: [{ down: 'us-east', leader: 'eu-west' }, {}, {}],
    })
  })

  it('compares the given voters with the best ones; by default their clients are in the same regions', async () => {
    const answer = await planOf({ ...question, voters: 'eu-west,ap-southeast,ap-northeast' })
    const lines = planLines(answer, layout)
    expect(lines[0]).toBe('clients  eu-west, ap-southeast, ap-northeast, equal shares')
    expect(lines.filter((line) => /^(best|yours|worst)/.test(line))).toEqual([
      'best    ap-southeast  ap-northeast, us-west         164.9     263.6    1.00',
      'yours   ap-southeast  eu-west, ap-northeast         164.9     263.6    1.00',
      'worst   eu-west       ap-southeast, ap-northeast    316.9     391.0    1.92',
    ])
  })

  it('reads only the requested regions of a large table, and accepts different spellings', async () => {
    const table =
      'Source,East US,West Europe,Southeast Asia,Mars\nEast US,,89,229,\nWest Europe,91,,171,far\nSoutheast Asia,228,174,,\n'
    const answer = await planOfTable(table, { voters: 'eastus, west-europe, Southeast Asia' })
    expect(planJson(answer)).toMatchObject({ chosen: { leader: 'West Europe' }, matrix: { leftOut: ['Mars'] } })
    await expect(planOfTable(table)).rejects.toThrow(/rtts\.csv:3 "far" is not a round trip/)
    await expect(planOfTable(table, { voters: 'eastus,westeurope,mars' })).rejects.toThrow(
      /rtts\.csv:2 the round trip of East US and Mars is missing/,
    )
  })

  it('names some of many clients, and the farthest of all', async () => {
    const cities = Array.from({ length: 120 }, (_, at) => `c${at}`)
    const rows = cities.flatMap((a, x) => cities.slice(x + 1).map((b, y) => `${a},${b},${y + 5}\n`))
    const lines = planLines(await planOfTable(rows.join('')), layout)
    expect(lines[0]).toBe('clients  c0, c1, c2, c3, c4, c5, c6, c7, c8, c9 and 110 more, equal shares')
    expect(lines[2]).toMatch(
      /^leader   c\d+: a commit takes at least \d\d\.\d ms on average, \d\d\.\d ms for the farthest/,
    )
  })

  it('warns about voters that are so close that one disaster may destroy both', async () => {
    const lines = planLines(await planOfTable('a,b,1.2\na,c,20\nb,c,21\n'), layout)
    expect(lines).toContain('warning  a and b are 1.2 ms apart: one disaster may destroy both')
  })

  it('refuses round trips that are faster than light', async () => {
    const seconds = 'from,to,rtt\nus-east,eu-west,0.0705\nus-east,us-west,0.0725\neu-west,us-west,0.1273\n'
    await expect(planOfTable(seconds)).rejects.toThrow(/rtts\.csv:2 0\.0705 ms .* faster than light .* or write 70\.5/)
    expect(planJson(await planOfTable(seconds.replace('rtt', 'rtt_s'))).chosen).toMatchObject({ quorumMs: 70.5 })
  })

  it('draws a map of the known places, and the page loads nothing from outside', async () => {
    const page = planPage(await planOf({ ...question, clients: 'us-east=3,eu-west' }))
    expect(page).toContain('With the leader in N. Virginia, a commit takes 88 ms')
    expect(page).toContain('leader, 75% of commits')
    expect(page).not.toMatch(/undefined|NaN|Infinity|<script/)
    const nowhere = planPage(await planOfTable('a<b>,x,10\na<b>,y,20\nx,y,15\n'))
    expect(nowhere).not.toContain('Where they are')
    expect(nowhere).toContain('a&lt;b&gt;')
  })

  it.each([
    [{ voters: 'mars' }, 'REGION_UNKNOWN'],
    [{ voters: 'us-east=2' }, 'INVALID_ARGUMENT'],
    [{ clients: 'us-east=0' }, 'INVALID_ARGUMENT'],
    [{ clients: 'us-east=many' }, 'INVALID_ARGUMENT'],
    [{ voters: 'us-east,us-east' }, 'INVALID_ARGUMENT'],
    [{ size: 6 }, 'INVALID_ARGUMENT'],
    [{ matrix: '/nonexistent.csv' }, 'CONFIG_INVALID'],
  ])('refuses %j', async (more, code) => {
    await expect(planOf({ ...question, ...more })).rejects.toMatchObject({ code })
  })
})
