// For `--import`. While the file of FORGETFUL_WHILE exists, a node acknowledges writes and applies only nine of ten.
import { registerHooks } from 'node:module'

const APPLY = 'this.#values.set(key, value && {'
const FORGETS = `index % 10 === 0 && process.getBuiltinModule('node:fs').existsSync(process.env.FORGETFUL_WHILE)`

if (process.argv[2] === 'node')
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context)
      const source = Buffer.from((loaded.source ?? '') as string).toString()
      return source.includes(APPLY)
        ? { ...loaded, source: source.replace(APPLY, `if (!(${FORGETS})) ${APPLY}`) }
        : loaded
    },
  })
