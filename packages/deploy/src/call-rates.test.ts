import { expect, it } from 'vitest'
import { parseProcessConfig } from './process-config.ts'
import { render } from './render.ts'
import { parseTopology } from './topology-file.ts'

function rendered(setting: string): string {
  const regions = ['a', 'b', 'c'].map((id) => `{id: ${id}, zones: [a]}`).join(', ')
  const topology = parseTopology(`${setting}\nname: w\nwan: wan/aws.yaml\nregions: [${regions}]\n`, 't.yaml')
  return render(topology).get('a/meridian.yaml') ?? ''
}

it('the rates of the topology reach the processes', () => {
  const { callsPerSecond } = parseProcessConfig(rendered('callsPerSecond: {data: 9000, total: 1}'), 'm.yaml')
  expect(callsPerSecond).toEqual({ data: 9000, total: 1 })
})

it('without rates the file has no such key, because older releases refuse it', () => {
  expect(rendered('')).not.toContain('callsPerSecond')
})

it.each(['data: 0', 'data: 1.5', 'data: 1000001', 'data: many', 'date: 5'])('%s is refused with its place', (rate) => {
  expect(() => rendered(`callsPerSecond: {${rate}}`)).toThrow(/^t\.yaml:1:\d+ callsPerSecond/)
})
