/** The bytes of a rate-limited rule, counted at proxies between two clusters. */

import { randomBytes } from 'node:crypto'
import { addRule, createAtBoth } from '../../test/support/replication.ts'
import { TwoSites } from '../../test/support/two-sites.ts'
import { nowMs, pause, rounded } from './figures.ts'

const MiB = 1024 * 1024
const [objects, objectBytes] = [6, 4 * MiB]

/** A two-way rule with `--rate 1MiB` copies 24 MiB in each direction. */
export async function measureWire(): Promise<object> {
  const sites = await TwoSites.start()
  const stores = [sites.a.store, sites.b.store]
  let written = 0
  const copy = async (count: number, bytes: number): Promise<void> => {
    const puts = stores.flatMap((store) =>
      Array.from({ length: count }, () => store.put('wire', `k${written++}`, randomBytes(bytes))),
    )
    await Promise.all(puts)
    for (const store of stores) while ((await store.listPage('wire')).entries.length < written) await pause(100)
  }
  try {
    sites.a.startReplicator()
    await createAtBoth(sites, 'wire', { versioning: 'Enabled' })
    await addRule(sites, 'wire', '--two-way', '--rate', '1MiB')
    // The proxies stall while they identify a new connection, which would look like a burst.
    await copy(32, 1024)
    const meters = Object.entries({ sent: sites.link.there, received: sites.link.back })
    for (const [, meter] of meters) meter.reset()
    const startMs = nowMs()
    await copy(objects, objectBytes)
    const directions = meters.map(([direction, meter]) => ({
      direction,
      wireMiB: rounded(meter.bytes / MiB, 2),
      peakMiBInOneSecond: rounded(meter.peak(1000) / MiB, 2),
    }))
    return { objectsMiB: (objects * objectBytes) / MiB, seconds: rounded((nowMs() - startMs) / 1000, 1), directions }
  } finally {
    await sites.stop()
  }
}
