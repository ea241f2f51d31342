import { registerHooks } from 'node:module'

// Loaded with `node --import`. The compiled program then behaves as if its release introduced a new format.

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context)
    if (!url.endsWith('.mjs') || !Buffer.isBuffer(loaded.source) || !loaded.source.includes('const RELEASE = {'))
      return loaded
    const source = String(loaded.source).replace(/(?<=const RELEASE = \{[^}]*\sformat: )\d+/, (format) =>
      String(Number(format) + 1),
    )
    return { ...loaded, source }
  },
})
