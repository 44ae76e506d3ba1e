/** Runs a service of one process. Its admin port opens first, so that /livez answers while it waits for the cluster. */

import { listenAdminPort } from './admin-port.ts'
import { Cleanups, openServiceEnv, type ServiceEnv } from './service-env.ts'
import type { ServiceSettings } from './settings.ts'

export interface Running extends ServiceEnv {
  readonly cleanups: Cleanups
  /** Aborts at the stop signal. */
  readonly signal: AbortSignal
  /** The URL under which /livez, /readyz and /metrics are. */
  readonly admin: string | undefined
  /** Decides /readyz from now on, until the stop signal. */
  readyWhen(isReady: () => boolean): void
}

/** Resolves when `serve` has ended and everything is released. */
export async function runService(
  role: 'nbd' | 'replicator' | 'console',
  settings: ServiceSettings,
  stopped: Promise<NodeJS.Signals>,
  serve: (running: Running) => Promise<void>,
): Promise<void> {
  const cleanups = new Cleanups()
  const stopping = new AbortController()
  stopped.then(() => stopping.abort()).catch(() => undefined)
  let isServing = (): boolean => false
  const isReady = (): boolean => !stopping.signal.aborted && isServing()
  try {
    const opened = await openServiceEnv(settings, role, { by: role }, cleanups)
    const { metrics } = opened.env
    metrics.onScrape(() => [{ name: `holdfast_${role}_ready`, value: Number(isReady()) }])
    const admin = await listenAdminPort(settings, opened.certificate, {
      // The reason would name nodes and addresses.
      notReady: () => (isReady() ? undefined : `see the log of the ${role === 'nbd' ? 'NBD gateway' : role}`),
      metrics: () => metrics.render(),
    })
    cleanups.add(() => admin?.close())
    const readyWhen = (check: () => boolean): void => {
      isServing = check
    }
    await serve({ ...opened, cleanups, signal: stopping.signal, admin: admin?.url, readyWhen })
  } finally {
    await cleanups.run()
  }
}
