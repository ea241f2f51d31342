import { expect, it } from 'vitest'
import { parseByteSize } from '@meridian/topology'
import { formatEnvFile, parseEnvFile } from './env-file.ts'
import { hostPort, splitHostPort } from './host.ts'
import { visibleText } from './visible-text.ts'

it('a size has a binary unit, such as KiB', () => {
  expect(parseByteSize('2GiB')).toBe(2 ** 31)
  expect(parseByteSize('64KiB')).toBe(65_536)
  for (const text of ['2', '2GB', '-1KiB', '1.5MiB']) expect(parseByteSize(text)).toBeUndefined()
})

it('an environment file can be read again, and the numbers of invalid lines are reported', () => {
  const variables = { ETCD_NAME: 'a', ETCD_INITIAL_CLUSTER: 'a=http://h:1,b=http://h:2' }
  expect(parseEnvFile(formatEnvFile('# head\n', variables))).toEqual({ variables, faultyLines: [] })
  expect(parseEnvFile('A=1\nexport B=2\n\nC D\n').faultyLines).toEqual([2, 4])
  expect(() => formatEnvFile('', { A: 'x y' })).toThrow('assertion')
})

it('an address is split into host and port, and IPv6 hosts have brackets', () => {
  for (const host of ['127.0.0.1', '::1', 'a.wan.test'])
    expect(splitHostPort(hostPort(host, 80))).toEqual({ host, port: 80 })
})

it('control characters of a text are escaped', () => {
  expect(visibleText('a\u001b[2J\u009bé\n')).toBe('a\\u{1b}[2J\\u{9b}é\\u{a}')
})
