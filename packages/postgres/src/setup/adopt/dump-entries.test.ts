import { expect, it } from 'vitest'
import { selectEntries } from './dump-entries.ts'

// Tests which entries of a pg_dump archive are restored in the database of a new region.

const LIST = `; Selected TOC Entries:
;
1; 1259 10 TABLE public plans app
2; 1259 11 TABLE odd place orders app
3; 0 0 ACL public TABLE plans app
;\tdepends on: 1
4; 0 10 TABLE DATA public plans app
;\tdepends on: 1
5; 0 11 TABLE DATA odd place orders app
;\tdepends on: 2
6; 2613 12 BLOB METADATA - 12 app
7; 0 0 ACL - LARGE OBJECT 12 app
;\tdepends on: 6
8; 0 0 STATISTICS DATA public plans 
9; 3381 13 STATISTICS public pairs app
10; 2620 14 TRIGGER public plans ours app
11; 0 0 COMMENT public TRIGGER ours ON plans app
;\tdepends on: 10
12; 2620 15 TRIGGER public plans meridian_of_theirs app
13; 0 0 COMMENT public TRIGGER meridian_of_theirs ON plans app
;\tdepends on: 12
14; 0 0 USER MAPPING - USER MAPPING app SERVER far app
15; 6100 16 SUBSCRIPTION - feed app
`
const SELECTION = { schemas: ['public', 'odd\nplace'], chosen: [10], excepted: [14] }

it('takes the definitions and the chosen rows, and nothing that describes what it leaves', () => {
  expect(selectEntries(LIST, SELECTION).map(({ line, phase }) => `${Number.parseInt(line)} ${phase}`)).toEqual([
    ...[1, 2, 3].map((id) => `${id} before rows`),
    '4 rows',
    '9 before rows',
    '12 after rows',
    '13 after rows',
  ])
})

it('takes large objects with all rows, but no statistics, passwords or subscriptions', () => {
  const entries = selectEntries(LIST, { ...SELECTION, chosen: undefined })
  expect(entries.map(({ line }) => Number.parseInt(line))).toEqual([1, 2, 3, 4, 5, 6, 7, 9, 12, 13])
})

it.each(['PROPERTY GRAPH public g app', 'TABLE SAMPLE public plans app'])('refuses the unknown %s', (text) => {
  expect(() => selectEntries(`${LIST}16; 0 17 ${text}\n`, SELECTION)).toThrow(
    `another region: ${text}. Nothing was copied`,
  )
})
