/** Rolls a simulated cluster under load. Checks that a roll never has two machines away, and leaves none in maintenance. */

import { equalBytes } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import { newestVersion } from '../../model/version.ts'
import type { RollOptions, RollReport } from '../../sdk/releases/types.ts'
import type { AlertSite } from '../alerts/site.ts'
import { bucket } from '../recovery/context.ts'
import type { SimServer } from '../recovery/server.ts'

export const oldRelease = '1.0'
export const newRelease = '1.1'
export const waitMs = 60_000

export function demand(isTrue: boolean, what: string, found: unknown): void {
  if (!isTrue) throw new Error(`expected ${what}, and found ${JSON.stringify(found)}`)
}

export class RollSite {
  readonly site: AlertSite

  constructor(site: AlertSite) {
    this.site = site
    for (const { launcher } of site.servers)
      launcher.installed.push({ name: newRelease, clusterVersion: newestVersion })
  }

  roll(options: RollOptions = {}): Promise<RollReport> {
    const onProgress = (line: string): void => this.site.world.note('roll', line)
    return this.site.withStore(({ admin }) => admin.releases.roll({ waitMs, onProgress, ...options }))
  }

  async expectRefusal(message: RegExp, rolling: Promise<unknown>): Promise<void> {
    const found = await rolling.catch((error: unknown) => (isStoreError(error) ? error.message : Promise.reject(error)))
    demand(typeof found === 'string' && message.test(found), `the refusal ${message}`, found)
  }

  /** The roll must succeed, and every machine must have recorded the release. */
  async expectDone(rolling: Promise<RollReport> = this.roll(), release: string = newRelease): Promise<RollReport> {
    const report = await rolling
    const isDone = this.site.servers.every(
      ({ launcher, isReady }) => isReady && launcher.running === release && launcher.isRecorded,
    )
    demand(report.failure === null && isDone, `release ${release} everywhere`, report)
    await this.expectActive()
    return report
  }

  async expectActive(): Promise<void> {
    const { nodes } = await this.site.withStore(({ admin }) => admin.status())
    const modes = nodes.map(({ mode }) => mode)
    demand(
      modes.every((mode) => mode === 'active'),
      'only active nodes',
      modes,
    )
  }

  /** Resolves to the first machine that is ready on a release which it has not recorded. */
  async untilTrial(): Promise<SimServer> {
    for (;;) {
      const server = this.site.servers.find(({ isReady, launcher }) => isReady && !launcher.isRecorded)
      if (server !== undefined) return server
      await this.site.sleep(200)
    }
  }

  /** No put or get may fail during `work`, and only one machine may be away or on trial. */
  async underLoad(work: () => Promise<unknown>): Promise<void> {
    const { site } = this
    const [ended, random] = [new AbortController(), site.random.fork('load')]
    const load = site.withStore(async (store) => {
      const bodies: Uint8Array[] = []
      while (!ended.signal.aborted) {
        const away = site.servers.flatMap(({ name, isReady, launcher }) => (isReady && launcher.isRecorded ? [] : name))
        demand(away.length < 2, 'one machine away', away)
        const body = random.bytes(20_000)
        await store.put(bucket, `load-${bodies.push(body) - 1}`, body)
        const at = random.below(bodies.length)
        const read = await (await store.get(bucket, `load-${at}`)).bytes()
        demand(equalBytes(read, bodies[at] ?? body), 'the bytes that were put', at)
        await site.sleep(700)
      }
    })
    await Promise.all([load, work().finally(() => ended.abort())])
  }
}
