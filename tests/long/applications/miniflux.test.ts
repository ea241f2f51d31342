import { it } from 'vitest'
import { miniflux } from '../../support/applications/tours/miniflux.ts'
import { playInRegions, playOnPlainPostgres, TOUR_MS_MAX } from '../../support/applications/tours/play.ts'

it('Miniflux works on plain PostgreSQL', () => playOnPlainPostgres(miniflux), TOUR_MS_MAX)
it('Miniflux works with its directory', () => playInRegions(miniflux, { directory: true }), TOUR_MS_MAX)
it('Miniflux is exact without a directory', () => playInRegions(miniflux, { directory: false }), TOUR_MS_MAX)
