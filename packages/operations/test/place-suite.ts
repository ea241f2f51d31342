import { randomBytes } from 'node:crypto'
import { beforeEach, expect, it } from 'vitest'
import type { BackupPlace } from '../src/backup/storage.ts'

/** What every place for backups does. @param open a place without files that no other test uses */
export function placeSuite(open: () => Promise<BackupPlace>): void {
  let place: BackupPlace
  const listed = async () => (await place.list()).toSorted()

  beforeEach(async () => {
    place = await open()
  })

  it('returns what was stored, also empty and large files', async () => {
    for (const size of [0, 1, 8 * 1024 * 1024 + 1]) {
      const content = randomBytes(size)
      await place.put(`a/${size}`, content)
      expect((await place.get(`a/${size}`))?.equals(content)).toBe(true)
    }
  })

  it('refuses a file above the limit of its reader', async () => {
    await place.put('a/1', Buffer.alloc(1000))
    expect(await place.get('a/1', 1000)).toHaveLength(1000)
    await expect(place.get('a/1', 999)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('larger than the limit of 999 bytes') as string,
    })
  })

  it('replaces a file', async () => {
    await place.put('last', Buffer.from('old and longer'))
    await place.put('last', Buffer.from('new'))
    expect(String(await place.get('last'))).toBe('new')
    expect(await listed()).toEqual(['last'])
  })

  it('lists all files with their folders, also many', async () => {
    const names = Array.from({ length: 1_100 }, (_, at) => `b/${at}`)
    for (let at = 0; at < names.length; at += 100)
      await Promise.all(names.slice(at, at + 100).map((name) => place.put(name, Buffer.of())))
    await place.put('a/b.c-d', Buffer.of(1))
    expect(await listed()).toEqual(['a/b.c-d', ...names].toSorted())
  })

  it('has no file that was deleted or never stored', async () => {
    await place.put('a/1', Buffer.of(1))
    await place.put('a/2', Buffer.of(2))
    await place.delete('a/1')
    await place.delete('a/1')
    await place.delete('b/1')
    expect(await place.get('a/1')).toBeUndefined()
    expect(await place.get('b/1')).toBeUndefined()
    expect(await listed()).toEqual(['a/2'])
  })
}
