import { render } from 'preact'
import { Shell } from './shell/shell.tsx'
import { followOverview } from './state/overview.ts'

followOverview()
render(<Shell />, document.body)
