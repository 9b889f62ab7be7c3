// In browsers, this file replaces peer/shards/open-hosting.ts: see `browser` in package.json.
// A page refuses stages, slices and experts before it creates a peer, so it need not load the code that hosts them.

import type { AveragerFactory } from '../../exchange/averager.ts'
import { type Hosting, WholeModel } from '../../peer/member/hosting.ts'

export const openHosting = (): Hosting => new WholeModel('whole')

export const amongHosts = (factory: AveragerFactory): AveragerFactory => factory
