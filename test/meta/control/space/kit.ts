/** The production nodes and SDK on virtual time, with little free space on each disk. */

import type { MetaConfig } from '../../../../src/config/types.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { fastTimers } from '../../../../src/sim/cluster/meta-config.ts'
import { SecureCluster } from '../../../storage/access/kit.ts'
import { content } from '../../../support/content.ts'
import { codeOf } from '../../../support/outcomes.ts'

/** The reserve, and the last 8 MiB, in which a disk gets no placement. */
const unusedBytes = 9 * 2 ** 20
export const body: Uint8Array = content(1, 192 * 1024)

export class SmallDisks {
  readonly cluster: SecureCluster
  store!: Store

  constructor(config: Partial<MetaConfig> = {}, metas = 1, mode: 'off' | 'required' = 'off') {
    // Heartbeats report the free space, and these disks fill in less than a second.
    this.cluster = new SecureCluster(mode, metas, { gcGraceYields: true, health: fastTimers.health, ...config })
  }

  /** One storage node for each number, with room for about that many times `body`. */
  async start(rooms: readonly number[] = [16, 16, 16]): Promise<this> {
    this.store = await this.cluster.start(rooms.length)
    for (const [i, objects] of rooms.entries())
      this.cluster.storages[i]?.devices[0]?.fill(unusedBytes + objects * body.length)
    await this.cluster.pass(7000)
    return this
  }

  /** Resolves to the error code, or `none`. */
  put(key: string, bytes: Uint8Array = body): Promise<string> {
    return this.cluster.run(codeOf(this.store.put('photos', key, bytes)))
  }

  /** Puts objects until one is refused, and returns their keys. */
  async fill(prefix = 'k'): Promise<string[]> {
    const keys: string[] = []
    while ((await this.put(`${prefix}${keys.length}`)) === 'none') {
      keys.push(`${prefix}${keys.length}`)
      await this.cluster.pass(300)
    }
    return keys
  }

  async remove(keys: readonly string[]): Promise<void> {
    for (const key of keys) await this.cluster.run(this.store.delete('photos', key))
  }

  /** The bytes of replicas on each node, as a multiple of `body`. */
  async stored(): Promise<number[]> {
    const { nodes } = await this.cluster.run(this.store.admin.status())
    return nodes.map(({ disks }) => (disks[0]?.storedBytes ?? 0) / body.length)
  }

  /** The virtual time that `work` takes. */
  async timeOf(work: () => Promise<unknown>): Promise<number> {
    const startMs = this.cluster.world.nowMs
    await work()
    return this.cluster.world.nowMs - startMs
  }
}
