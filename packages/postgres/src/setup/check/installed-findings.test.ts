import { expect, it } from 'vitest'
import { tablesFile } from '../../db/tables-file.ts'
import type { Tables } from '../../db/tables-file.ts'
import { installedFindings } from './installed-findings.ts'

const fileOf = (lists: object): Tables =>
  tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['orders'], ...lists })

const messages = (installed: object, file: object): string[] =>
  installedFindings(
    { ...fileOf(installed), keyType: 'bigint', complete: true, isOutdated: false },
    fileOf(file),
    [],
  ).map(({ severity, message }) => `${severity}: ${message}`)

it('warns of a file that would make a directory table global', () => {
  const directory = ['members']
  expect(messages({ directory }, { directory })).toEqual([])
  expect(messages({ directory }, { global: directory })).toEqual([
    expect.stringMatching(/^warning: is a directory table/),
  ])
})

it('quotes the names in the command that changes a kind', () => {
  const name = "it's $HOME"
  expect(messages({ tables: ['orders', name] }, { directory: [{ name, via: 'a b' }] })).toEqual([
    expect.stringContaining(`meridian schema kind shop 'it'\\''s $HOME' --to directory --via 'a b'`),
  ])
})
