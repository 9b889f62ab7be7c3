import { byId } from '../../browser/element.ts'
import { dashboardPage } from './dashboard-page.ts'

// One of several runs of a directory is served below the list of them.
byId('all-runs', HTMLElement).hidden = !location.pathname.startsWith('/run/')

dashboardPage()
