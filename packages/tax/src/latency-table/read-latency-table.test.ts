import { MeridianError } from '@meridian/topology'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'

import { readLatencyTable } from './read-latency-table.ts'

/** Round trips as in the table, by names that a user would type. */
async function pairsOf(text: string, names: readonly string[], file = 't.csv'): Promise<(number | undefined)[]> {
  const table = await readLatencyTable(text, file)
  const ids = names.map((name) => table.find(name).id)
  return ids.flatMap((a, index) =>
    ids.slice(index + 1).map((b) => {
      const ms = table.rttMs(a, b)
      return ms === undefined ? undefined : Number(ms.toPrecision(6))
    }),
  )
}

const refusal = async (run: () => unknown): Promise<string> => {
  try {
    await run()
  } catch (error) {
    if (error instanceof MeridianError) return `${error.code} ${error.message}`
    throw error
  }
  return 'nothing was refused'
}

/** Checks every pair, as for a user who needs all regions. */
const faultsOf = (text: string, file = 't.csv'): Promise<string> =>
  refusal(async () => {
    const table = await readLatencyTable(text, file)
    const ids = table.regions.map(({ id }) => id)
    table.check(ids.flatMap((a) => ids.map((b) => [a, b] as const)))
  })

const OURS = ['us-east', 'eu-west', 'ap-southeast']
const AWS = ['us-east-1', 'eu-west-1', 'ap-southeast-1']

const TIMES = ',us-east,eu-west,ap-southeast\nus-east,-,70.5,235.8\neu-west,-,-,186.6'
const RATES = ',us-east,eu-west,ap-southeast\neu-west,95,-,-\nap-southeast,300,200,-'
const page = (csv: string, caption = ''): string =>
  `<table>${caption}${csv.replaceAll(/^/gm, '<tr><td>').replaceAll(',', '<td>')}</table>`
const ping = (to: string, ms: number): string =>
  `ubuntu@ip-10-0-0-1:~$ ping ${to}\nPING ${to} (10.0.0.2)\nrtt min/avg/max/mdev = 1/${ms}/900/0 ms\n`

/** Two rows for each pair: one with a value that must not count, and one with the round trip. */
const byStatistic = (heading: string, wrong: string, right: string): string =>
  [
    heading,
    ...[
      ['us-east,eu-west', 70.5],
      ['us-east,ap-southeast', 235.8],
      ['eu-west,ap-southeast', 186.6],
    ].flatMap(([pair, ms]) => [`${pair},${wrong},400`, `${pair},${right},${ms}`]),
  ].join('\n')

describe('the same three round trips in many formats', () => {
  test.each<[string, string, string[]?, string?]>([
    ['rows', 'us-east,eu-west,70.5\nus-east,ap-southeast,235.8\neu-west,ap-southeast,186.6\n'],
    [
      'rows under a heading',
      'source,target,ms\nus-east,eu-west,70.5\nus-east,ap-southeast,235.8\neu-west,ap-southeast,186.6',
    ],
    [
      'headings in another order',
      'latency_ms,to,from\n70.5,eu-west,us-east\n235.8,ap-southeast,us-east\n186.6,ap-southeast,eu-west',
    ],
    [
      'a German spreadsheet',
      'von;nach;ms\r\nus-east;eu-west;70,5\r\nus-east;ap-southeast;235,8\r\neu-west;ap-southeast;186,6\r\n',
    ],
    [
      'a French one, with a title, empty rows and a total',
      'Latence entre régions;;\r\n;;\r\nDe;Vers;Latence (ms)\r\nus-east;eu-west;70,5\r\nus-east;ap-southeast;235,8\r\neu-west;ap-southeast;186,6\r\n;;\r\nMoyenne;;164,3\r\n',
    ],
    [
      'sep= and tabs',
      'sep=\t\nfrom\tto\trtt\nus-east\teu-west\t70.5\nus-east\tap-southeast\t235.8\neu-west\tap-southeast\t186.6',
    ],
    [
      'YAML with empty cells',
      'regions: [us-east, eu-west, ap-southeast]\nms:\n- [0, 70.5, 235.8]\n- [~, 0, 186.6]\n- [~, ~, 0]',
      OURS,
      't.yaml',
    ],
    ['units in cells', 'us-east,eu-west,70.5 ms\nus-east,ap-southeast,235.8ms\neu-west,ap-southeast,0.1866 s'],
    [
      'microseconds in the heading',
      'src,dst,rtt_us\nus-east,eu-west,70500\nus-east,ap-southeast,235800\neu-west,ap-southeast,186600',
    ],
    [
      'a table with its diagonal',
      'From\\To,us-east-1,eu-west-1,ap-southeast-1\nus-east-1,5.82,70,235\neu-west-1,71,3.41,186\nap-southeast-1,236.6,187.2,2.87',
      AWS,
    ],
    ['the upper half', ',us-east,eu-west,ap-southeast\nus-east,,70.5,235.8\neu-west,,,186.6\nap-southeast,,,'],
    ['the upper half, cut short', ',us-east,eu-west,ap-southeast\nus-east,-,70.5,235.8\neu-west,-,-,186.6'],
    ['the lower half', ',us-east,eu-west,ap-southeast\nus-east\neu-west,70.5\nap-southeast,235.8,186.6'],
    [
      'the lower half with marks',
      'ms;us-east;eu-west;ap-southeast\nus-east;—\neu-west;70,5;—\nap-southeast;235,8;186,6;n/a',
    ],
    [
      'names in the rows that hold the ids of the columns',
      'To,us-east-1,eu-west-1,ap-southeast-1\nUS East (N. Virginia) us-east-1,4,70.5,235.8\nEurope (Ireland) eu-west-1,70.5,4,186.6\nAsia Pacific (Singapore) ap-southeast-1,235.8,186.6,4',
      AWS,
    ],
    [
      'Markdown',
      '## Latency\n\nMedians of *June*.\n\n| Source | **us-east** | `eu-west` | [ap-southeast](x.md) |\n|:--|--:|--:|--:|\n| **us-east** |  | 70.5 | 235.8 |\n| eu-west | 70.5 | | 186.6 |\n| ap-southeast | 235.8 | 186.6 | |\n\nSee also a | b.\n',
    ],
    [
      'several Markdown tables',
      'a\n| from | us-east | eu-west |\n|---|---|---|\n| us-east | | 70.5 |\n\n| day | note |\n|---|---|\n| 1 June | new |\n\n| from | ap-southeast |\n|---|---|\n| us-east | 235.8 |\n| eu-west | 186.6 |\n',
    ],
    [
      'the shell of a database',
      '    a    |      b       |  avg  \n---------+--------------+-------\n us-east | eu-west      |  70.5\n us-east | ap-southeast | 235.8\n eu-west | ap-southeast | 186.6\n(3 rows)\n',
    ],
    [
      'a column of remarks',
      ',us-east,eu-west,ap-southeast,Remarks\nus-east,,70.5,235.8,checked\neu-west,,,186.6,checked\n',
    ],
    [
      'a saved page',
      '<!doctype html>\n<table class="x"><thead><tr><th>From \\\\ To<th>us-east-1<th>eu-west-1<th>ap-southeast-1</thead>\n<tr><th scope=row>us-east-1<br>US East&nbsp;(N. Virginia)</th><td>4</td><td class="ok">70.5</td><td>235.8</td></tr>\n<tr><th>eu-west-1</th><td></td><td>&mdash;</td><td><b>186.6</b>&nbsp;ms</td></tr></table>',
      AWS,
    ],
    [
      'names in names',
      '{"us-east":{"eu-west":70.5,"ap-southeast":235.8},"eu-west":{"ap-southeast":186.6}}',
      OURS,
      't.json',
    ],
    [
      'records',
      '[{"from":"us-east","to":"eu-west","p50":70.5,"p99":90},{"from":"us-east","to":"ap-southeast","p50":235.8,"p99":300},\n{"from":"eu-west","to":"ap-southeast","p50":186.6,"p99":200}]',
    ],
    [
      'names and lists',
      '{"regions":["us-east","eu-west","ap-southeast"],"rtt":[[0,70.5,235.8],[70.5,0,186.6],[235.8,186.6,0]]}',
    ],
    ['YAML', 'us-east:\n  eu-west: 70.5\n  ap-southeast: 235.8\neu-west:\n  ap-southeast: 186.6\n', OURS, 't.yaml'],
    [
      'ping on Linux, macOS and Windows',
      `# from us-east
PING eu-west (10.0.0.2) 56(84) bytes of data.
64 bytes from 10.0.0.2: icmp_seq=1 ttl=50 time=70.1 ms

--- eu-west ping statistics ---
5 packets transmitted, 5 received, 0% packet loss, time 4005ms
rtt min/avg/max/mdev = 70.100/70.500/71.200/0.400 ms
PING ap-southeast (10.0.0.3): 56 data bytes
--- ap-southeast ping statistics ---
5 packets transmitted, 5 packets received, 0.0% packet loss
round-trip min/avg/max/stddev = 235.1/235.8/236.0/0.1 ms
eu-west$ ping ap-southeast

Pinging ap-southeast [10.0.0.3] with 32 bytes of data:
Reply from 10.0.0.3: bytes=32 time=186ms TTL=50

Ping statistics for 10.0.0.3:
    Packets: Sent = 4, Received = 4, Lost = 0 (0% loss),
Approximate round trip times in milli-seconds:
    Minimum = 186ms, Maximum = 187ms, Average = 186.6ms
`,
    ],
    [
      'iperf3 --json, one run after the other',
      `# from us-east
{"start":{"connected":[{"socket":5,"local_host":"10.0.0.1"}],"connecting_to":{"host":"eu-west","port":5201}},"end":{"streams":[{"sender":{"max_rtt":71200,"mean_rtt":70500}}]}}
{"start":{"connecting_to":{
  "host": "ap-southeast"}},"end":{"streams":[{"sender":{"mean_rtt": 235800}}]}}
# from eu-west
{"start":{"connecting_to":{"host":"ap-southeast"}},"end":{"streams":[{"sender":{"mean_rtt":186600}}]}}`,
    ],
    [
      'addresses beside the regions',
      'Source,SourceRegion,Target,TargetRegion,Avg(ms),Loss(%)\n10.0.0.1,us-east,3.80.156.106,eu-west,70.5,0\n10.0.0.1,us-east,3.80.156.107,ap-southeast,235.8,0\n10.0.0.2,eu-west,3.80.156.107,ap-southeast,186.6,0\n',
    ],
    [
      'a remark on the way in YAML',
      '# one-way delays\n- {a: us-east, b: eu-west, ms: 35.25}\n- {a: us-east, b: ap-southeast, ms: 117.9}\n- {a: eu-west, b: ap-southeast, ms: 93.3}\n',
      OURS,
      't.yaml',
    ],
    [
      'the lower half with its diagonal',
      ',us-east,eu-west,ap-southeast\nus-east,4\neu-west,70.5,3\nap-southeast,235.8,186.6,2',
    ],
    [
      'cells of a page that span others',
      '<table><tr><th><th>us-east<th>eu-west<th>ap-southeast<tr><th>us-east<td rowspan=2><td>70.5<td>235.8<tr><th>eu-west<td><td>186.6<tr><th>ap-southeast<td colspan="3"></table>',
    ],
    ['bandwidth in the corner', `${page(TIMES)}${page(`Gbit/s${RATES}`)}`],
    ['bandwidth in a caption', `<h1>Latency</h1>${page(TIMES)}${page(RATES, '<caption><b>Bandwidth</b></caption>')}`],
    ['bandwidth in a section', `<h2>Throughput</h2>${page(RATES)}<h2>Times</h2>${page(TIMES)}`],
    ['times in a section on bandwidth', `<h2>Bandwidth</h2>${page(`ms${TIMES}`)}${page(RATES)}`],
    [
      'loss in Markdown',
      'a|b|ms\n-|-|-\nus-east|eu-west|70.5\nus-east|ap-southeast|235.8\neu-west|ap-southeast|186.6\n\n## Packet loss\n\na|b|%\n-|-|-\neu-west|us-east|50',
    ],
    [
      'ping with the prompts of machines',
      `# from us-east\n${ping('eu-west', 70.5)}${ping('ap-southeast', 235.8)}# from eu-west\n${ping('ap-southeast', 186.6)}`,
    ],
    ['a row for each percentile', byStatistic('from,to,percentile,rtt_ms', 'p99', 'p50')],
    ['percentiles as numbers', byStatistic('from,to,percentile,rtt_ms', '99.9', '50')],
    ['quantiles', byStatistic('src,dst,quantile,value', '0.99', '0.5')],
    [
      'samples with an outlier',
      'run,from,to,ms\n1,us-east,eu-west,70\n2,us-east,eu-west,900\n3,us-east,eu-west,70.5\n1,us-east,ap-southeast,235.8\n1,eu-west,ap-southeast,186.6',
    ],
    [
      'delays of one way',
      'from,to,one-way delay (ms)\nus-east,eu-west,35.25\nus-east,ap-southeast,117\nap-southeast,us-east,118.8\neu-west,ap-southeast,93.3',
    ],
  ])('%s', async (_, text, names = OURS, file = 't.csv') => {
    expect(await pairsOf(text, names, file)).toEqual([70.5, 235.8, 186.6])
  })
})

describe('refused, with the place of the fault and the correction', () => {
  test.each([
    ['nothing', ' \n', 't.csv:1 there is no table: write rows such as "us-east,eu-west,70.5"'],
    ['words alone', 'hello world\nthis is it\n', 't.csv:1 no row has a name and a plain number'],
    ['a page', '<!DOCTYPE html><p>loading', 't.csv:1 there is no table'],
    ['a quotation mark', 'a,b,1\na,"c,2\nb,c,3\n', 't.csv:2 a quotation mark is not closed'],
    ['broken JSON', '{"a": {"b": 1,\n "c" 2}}', 't.csv:2 '],
    ['one end', 'region,latency\nus-east,70\neu-west,80\n', 't.csv:1 each row names only one region'],
    [
      'ping without its place',
      '--- b ping statistics ---\nrtt min/avg/max/mdev = 1/2/3/0 ms',
      't.csv:2 this run does not name its source region',
    ],
    ['only bandwidth', 'from,to,Mbps\na,b,940', 't.csv:1 this table is about "Mbps"'],
    ['no heading', 'us-east,0,70.5\neu-west,70.5,0\n', 't.csv:1 the columns have no names'],
    ['columns of spaces', 'from to ms\na b 1', 't.csv:1 no row has a name and a plain number in separate cells'],
    ['a table inside other data', '{"data":{"a":{"b":70}}}', 't.csv:1 this is no table of round trips'],
    ['names in the last column', 'a,b,region\n0,1,a\n1,0,b', 't.csv:2 a row of a matrix must begin with its region'],
    ['a short rule in Markdown', 'a|b|ms\n-|-\nc|d|1', 't.csv:2 this rule needs a header with as many cells'],
    ['no corner', 'a,b,c\na\nb,1\nc,2,3', 't.csv:1 the header has no cell above the names'],
    ['two tails', 'from,to,stat,ms\na,b,p90,70\na,b,p99,71', 't.csv:1 the column "stat" has no "median"'],
    ['a row too long', ',a,b\na,0,1,9\nb,1,0', 't.csv:2 this row has 4 cells, but the header has 3'],
    [
      'rows without their diagonal',
      ',a,b,c\na,1,2\nb,1,3\nc,2,3',
      't.csv:2 this row has 3 cells, but the header has 4',
    ],
    [
      'the same from a spreadsheet',
      ',a,b,c\na,1,2,\nb,3,,\nc,,,',
      't.csv:2 this row has 3 cells, but the header has 4',
    ],
    ['a decimal comma between commas', 'from,to,ms\na,b,70,5', 't.csv:2 this row has 4 cells, but the header has 3'],
    ['a time too few', 'from,to,min,avg,max\na,b,1,2,3\na,c,5,9', 't.csv:3 this row has 4 cells, but the header has 5'],
    [
      'two columns of times',
      'from,to,old rtt,new rtt\na,b,1,2',
      't.csv:1 "old rtt" and "new rtt" could both be the time',
    ],
    ['a column left empty', 'from,to,ms\n,b,1\n,c,2\n', 't.csv:2 this row does not name its source region'],
    ['two columns of numbers', 'from,to,x,y\na,b,1,2\n', 't.csv:1 no column of numbers is named "ms"'],
  ])('%s', async (_, text, expected) => {
    expect(await refusal(() => readLatencyTable(text, 't.csv'))).toContain(`CONFIG_INVALID ${expected}`)
  })

  test.each([
    ['a word', 'a,b,fast\na,c,1\nb,c,2', 't.csv:1 "fast" is not a round trip: write a number of ms'],
    ['a date', 'a;b;12. Mai\na;c;1\nb;c;2', 't.csv:1 "12. Mai" is not a round trip'],
    ['two times', 'a,b,70\na,b,140', 't.csv:2 a and b have several times (70 in line 1, 140 in line 2): keep one'],
    ['only a tail', 'from,to,stat,ms\na,b,p50,1\na,c,p50,1\nb,c,p99,9', 'the round trip of b and c is missing'],
    ['a point among decimal commas', 'from;to;us\na;b;70.500\na;c;900,5', 't.csv:2 "70.500" may be 70500 or 70.5'],
    ['a word in Markdown', 'x\n\na|b|ms\n-|-|-\nc|d|1\nc|e|fast', 't.csv:6 "fast"'],
    ['a word in HTML', '<table>\n<tr><td>c<td>d<td>1\n<tr><td>c<td>e<td>fast</table>', 't.csv:3 "fast"'],
    ['zero', 'a,b,0\na,c,1\nb,c,2', 't.csv:1 the round trip of a and b is missing'],
    ['a number below zero', 'a,b,-10\na,c,1\nb,c,2', 'the round trip of a and b is missing ("-10" is none): add it'],
    ['a group or a fraction', 'a,b,"1,234"\na,c,20\nb,c,30', 't.csv:1 "1,234" may be 1234 or 1.234'],
    [
      'a missing pair',
      'a,b,1\nb,c,1',
      't.csv:2 the round trip of a and c is missing: add it, or leave one of them out',
    ],
    ['an empty cell', ',a,b,c\na,,1,2\nb,,,n/a', 't.csv:3 the round trip of b and c is missing'],
    [
      'seconds',
      'us-east,eu-west,0.0705',
      't.csv:1 0.0705 ms between us-east and eu-west is faster than light in fibre: the minimum is 41.49 ms for the round trip: if these are seconds, name the column "s", or write 70.5',
    ],
    ['delays of one way', 'Tokyo,London,85', 'if these are one-way delays, add --one-way, or write 170'],
    [
      'microseconds',
      'a,b,70500',
      't.csv:1 70500 ms between a and b is longer than any path on earth takes: if these are microseconds, name the column "us", or write 70.5',
    ],
  ])('%s, for a requested pair', async (_, text, expected) => {
    expect(await faultsOf(text)).toContain(expected)
  })

  test('faults of pairs that are not needed are not reported', async () => {
    const table = await readLatencyTable('a,b,1\nb,c,fast\nb,d,\n', 't.csv')
    expect(await refusal(() => table.check([['a', 'b']]))).toBe('nothing was refused')
    expect(table.rttMs('b', 'c')).toBeUndefined()
    expect(await refusal(() => table.find('mars'))).toBe(
      'REGION_UNKNOWN region "mars" is not in t.csv, which has "a", "b", "c", "d"',
    )
  })
})

describe('names', async () => {
  const table = await readLatencyTable(
    'Source,East US,East US 2,us-east-1,us-east1,"Washington, D.C.",São Paulo\nEast US,,6,2,9,3,118\n',
    't.csv',
  )

  test.each([
    ['eastus', 'East US'],
    ['east-us-2', 'East US 2'],
    ['US-EAST-1', 'us-east-1'],
    ['us-east1', 'us-east1'],
    ['washington dc', 'Washington, D.C.'],
    ['sao_paulo', 'São Paulo'],
  ])('%s is %s', (asked, name) => {
    expect(table.find(asked).name).toBe(name)
  })

  test('an ambiguous name is refused with the choices', async () => {
    expect(await refusal(() => table.find('us-e'))).toBe(
      'REGION_UNKNOWN "us-e" matches "us-east-1" or "us-east1" in t.csv: write one of them',
    )
  })

  test('ids are valid region ids and unique', () => {
    expect(table.regions.map(({ id }) => id)).toEqual([
      'east-us',
      'east-us-2',
      'us-east-1',
      'us-east1',
      'washington-d-c',
      'sao-paulo',
    ])
  })
})

const many = (count: number): string[] => Array.from({ length: count }, (_, at) => `r${at}`)

// What follows the header would be refused for another reason, so the reading must end there.
test.each<[string, () => string, string]>([
  ['regions in CSV', () => `,${many(1001).join()}\n"`, 't.csv:1 too many columns: leave at most 1000 regions'],
  ['regions in Markdown', () => `x|${many(1001).join('|')}\n${'-|'.repeat(1002)}`, 't.csv:1 too many columns'],
  ['regions in HTML', () => `<table><tr><th><th>${many(1001).join('<th>')}`, 't.csv:1 too many columns'],
  ['regions in rows', () => many(1000).join(',a,1\n') + ',a,1', 't.csv:1000 too many regions: leave at most 1000'],
  ['names', () => many(9000).join(',a,1\n'), 't.csv:2000 too many regions'],
  ['lines', () => `${'\n'.repeat(3_000_000)}x`, 'more than 250000 lines'],
  ['cells', () => `${'1,'.repeat(999)}\n`.repeat(1200), 'more than 1100000 cells'],
  ['keys', () => JSON.stringify(many(2000).map((key) => ({ [key]: 1 }))), 'too many columns'],
  ['empty cells', () => ','.repeat(3_000_000), 'a line of more than 200000 characters'],
  ['dashes', () => `|${'-'.repeat(100_000)}x`, 'no row has a name'],
  ['tables that are not closed', () => '<table><td>'.repeat(50_000), 'there is no table'],
])('a file with too many %s is refused', async (_, text, expected) => {
  expect(await refusal(() => readLatencyTable(text(), 't.csv'))).toContain(expected)
})

test('a matrix may have 1,000 regions', async () => {
  const table = await readLatencyTable(`,${many(1000).join()}\nr0,0${',1'.repeat(999)}`, 't.csv')
  expect(table.regions).toHaveLength(1000)
})

test('the summary says how the table was read', async () => {
  const summary = async (text: string, oneWay?: boolean): Promise<string> =>
    (await readLatencyTable(text, 't.csv', oneWay === undefined ? {} : { oneWay })).summary
  expect(await summary('a,b,10\nb,a,90\na,c,20\nc,a,21')).toBe(
    '3 regions, 2 pairs; read as round trips (use --one-way if they are one-way delays), in ms; ' +
      'in 1 pair one direction takes more than twice as long as the other: the mean is used, check them',
  )
  expect(await summary('from,to,min,avg,max,loss %\na,b,1,2,3,0')).toBe(
    '2 regions, 1 pair; column "avg"; read as round trips (use --one-way if they are one-way delays), in ms',
  )
  expect(await summary('from,to,stat,rtt\na,b,p50,10\na,b,p99,30')).toBe(
    '2 regions, 1 pair; column "rtt"; round trips, in ms',
  )
  expect(await summary('from,to,rtt\na,b,10\na,b,10.2')).toContain('in 1 pair the median of several samples is used')
  expect(await summary('from,to,rtt_us\na,b,1000')).toBe('2 regions, 1 pair; round trips, in µs')
  expect(await summary('from,to,ms\na,b,10', true)).toBe('2 regions, 1 pair; one-way delays, doubled, in ms')
})

test('any text gives a table or a refusal with a place', async () => {
  const cell = fc.constantFrom(
    'a',
    'b',
    'c',
    '',
    '1',
    '70,5',
    '-',
    '0',
    'ms',
    '"',
    ',',
    '\n',
    '\n',
    '#',
    'x y',
    '|',
    ';',
    '{',
    '[',
  )
  await fc.assert(
    fc.asyncProperty(
      fc.array(cell, { maxLength: 30 }),
      fc.constantFrom(',', ';', ' ', '|'),
      async (cells, delimiter) => {
        const refused = await faultsOf(cells.join(delimiter))
        if (refused !== 'nothing was refused') expect(refused).toMatch(/^CONFIG_INVALID t\.csv:\d+ ./)
      },
    ),
    { numRuns: 500 },
  )
})
