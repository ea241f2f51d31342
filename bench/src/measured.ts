import { regionBinaries, toxiproxyBinary } from '@meridian/cli'
import type { RegionBinaries } from '@meridian/deploy'
import { MAIN } from '@meridian/server'

/** The programs of a measured cluster. The launcher names a build like the one that users install. */
export const measuredBinaries = (): RegionBinaries & { readonly toxiproxy: string } => ({
  ...regionBinaries(process.env['MERIDIAN_MEASURED'] ?? MAIN),
  toxiproxy: toxiproxyBinary(),
})
