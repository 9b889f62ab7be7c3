import type { Hindrance } from './attendance.ts'

/** The browser's battery API, which only Chromium has, and only on secure pages. */
interface BatteryManager extends EventTarget {
  readonly charging: boolean
}
interface Connection extends EventTarget {
  readonly saveData?: boolean
  readonly type?: string
}
interface Device {
  readonly getBattery?: () => Promise<BatteryManager>
  readonly connection?: Connection
}

/** Hears what speaks against training on this device, the weightiest first: now, and whenever it changes. */
export function watchCircumstances(hear: (hindrances: readonly Hindrance[]) => void): void {
  const { getBattery, connection } = navigator as Device
  // What the page's own machine answers crosses no network.
  const isNear = /^(localhost|127\..*|\[::1\])$/.test(location.hostname)
  let battery: BatteryManager | undefined
  let sleeps = false
  const look = () => {
    const holds: Readonly<Record<Hindrance, boolean>> = {
      hidden: sleeps,
      offline: !isNear && !navigator.onLine,
      metered: !isNear && (connection?.saveData === true || connection?.type === 'cellular'),
      battery: battery?.charging === false,
    }
    hear((Object.keys(holds) as Hindrance[]).filter(each => holds[each]))
  }
  const on = (target: EventTarget, types: readonly string[], change = () => {}) => {
    for (const type of types) {
      target.addEventListener(type, () => {
        change()
        look()
      })
    }
  }
  on(window, ['online', 'offline'])
  if (connection) on(connection, ['change'])
  on(document, ['freeze'], () => {
    sleeps = true
  })
  on(window, ['pagehide'], () => {
    sleeps = true
  })
  on(document, ['resume'], () => {
    sleeps = false
  })
  on(window, ['pageshow'], () => {
    sleeps = false
  })
  if (sleepsUnannounced()) {
    on(document, ['visibilitychange'], () => {
      sleeps = document.hidden
    })
  }
  void getBattery?.call(navigator).then(found => {
    battery = found
    on(found, ['chargingchange'])
    look()
  })
  look()
}

/**
 * Whether this browser may suspend the page without notice. Phones suspend a page that nobody looks at. Chromium says
 * so first (`freeze`), but Safari and Firefox do not.
 */
function sleepsUnannounced(): boolean {
  return !('onfreeze' in document) && matchMedia('(pointer: coarse)').matches
}
