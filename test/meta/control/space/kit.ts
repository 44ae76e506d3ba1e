/** The production nodes and SDK on virtual time, with little free space on each disk. */

import type { MetaConfig } from '../../../../src/config/types.ts'
import type { PutOptions, Store } from '../../../../src/sdk/api/types.ts'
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

  /** One storage node for each entry, and one disk for each number, with room for about that many times `body`. */
  async start(
    rooms: readonly (number | readonly number[])[] = [16, 16, 16],
    machines: readonly string[] = [],
  ): Promise<this> {
    const nodes = rooms.map((room) => [room].flat())
    this.store = await this.cluster.start(nodes.map(({ length }, i) => ({ disks: length, machine: machines[i] })))
    for (const [i, disks] of nodes.entries())
      for (const [disk, objects] of disks.entries())
        this.cluster.storages[i]?.devices[disk]?.fill(unusedBytes + objects * body.length)
    await this.cluster.pass(7000)
    return this
  }

  /** Resolves to the error code, or `none`. */
  put(key: string, bytes: Uint8Array = body, options?: PutOptions): Promise<string> {
    return this.cluster.run(
      codeOf(this.store.put('photos', key, bytes, { replicas: Math.min(3, this.cluster.storages.length), ...options })),
    )
  }

  /** Puts objects until one is refused, and returns their keys. */
  async fill(prefix = 'k', options?: PutOptions): Promise<string[]> {
    const keys: string[] = []
    while ((await this.put(`${prefix}${keys.length}`, body, options)) === 'none') {
      keys.push(`${prefix}${keys.length}`)
      await this.cluster.pass(300)
    }
    return keys
  }

  /** The node's first disk fails at its next write. */
  async failDisk(node: number): Promise<void> {
    const device = this.cluster.storages[node]?.devices[0]
    if (device !== undefined) device.failWrites = true
    const hasFailed = async (): Promise<boolean> =>
      (await this.cluster.run(this.store.admin.status())).nodes[node]?.disks.some(({ state }) => state !== 'ok') ===
      true
    for (let i = 0; !(await hasFailed()); i++) await this.put(`probe${i}`, body.subarray(0, 100))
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
