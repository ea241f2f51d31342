import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'

const STORED = join(import.meta.dirname, 'stored')
/** Logs, rendered files and the lab's own are made again at each start, and name this machine. */
const LEFT_OUT = ['*.log', 'logs', './cluster/wan', './cluster/regions', 'lock*']

/** `format` has reference nodes, `schema` has PostgreSQL, and `machine` comes from `init`. */
type Kind = 'format' | 'schema' | 'machine'

const fileOf = (kind: Kind, version: number): string => join(STORED, `${kind}-${version}.tar.br`)

/** The versions that releases have stored, in ascending order. */
export const storedVersions = (kind: Kind): number[] =>
  readdirSync(STORED)
    .filter((name) => name.startsWith(`${kind}-`))
    .map((name) => Number(/\d+/.exec(name)?.[0]))
    .toSorted((a, b) => a - b)

/** @param members arguments of `tar` that select the files */
export function store(kind: Kind, version: number, members: readonly string[]): void {
  const options = ['--create', '--sparse', '--owner=0', '--group=0', ...LEFT_OUT.map((name) => `--exclude=${name}`)]
  const tar = execFileSync('tar', [...options, ...members], { maxBuffer: Infinity })
  // The data folders of PostgreSQL are nearly equal, and the window spans them all.
  const params = {
    [constants.BROTLI_PARAM_QUALITY]: 9,
    [constants.BROTLI_PARAM_LARGE_WINDOW]: 1,
    [constants.BROTLI_PARAM_LGWIN]: 28,
  }
  writeFileSync(fileOf(kind, version), brotliCompressSync(tar, { params }))
}

export function unpack(kind: Kind, version: number, folder: string): void {
  const params = { [constants.BROTLI_DECODER_PARAM_LARGE_WINDOW]: 1 }
  const input = brotliDecompressSync(readFileSync(fileOf(kind, version)), { params })
  execFileSync('tar', ['--extract', '--no-same-owner', '-C', folder], { input })
}
