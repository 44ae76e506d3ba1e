/** A simulated cluster whose only meta node keeps backups and journals, as a member of `holdfast server` does. */

import assert from 'node:assert/strict'
import { encodeIdentity } from '../../../src/core/chunk/identity.ts'
import { BackupDisk } from '../../../src/server/backups/disk.ts'
import { type KeeperOptions, runKeeper } from '../../../src/server/backups/keep-backups.ts'
import type { MemberLink } from '../../../src/server/journal/feed.ts'
import { prepareMetadata } from '../../../src/server/metadata/prepare.ts'
import { rebuildState, type RebuiltState } from '../../../src/server/metadata/rebuild-state.ts'
import { simClock } from '../../../src/sim/world/clock.ts'
import { offlineProcess, SimDataDirectory, SimDirectory } from '../../../src/sim/world/directories.ts'
import { SimDevice } from '../../../src/sim/world/disk.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { simEntropy, simHasher, simLog } from '../../../src/sim/world/sinks.ts'
import { TaskRegistry } from '../../../src/telemetry/task-registry.ts'
import { living } from '../../sim/living.ts'
import { bucket, StripeCluster, type StripeClusterOptions } from '../../support/stripes.ts'

const times = { writeMs: 1, syncMs: 5, stallRate: 0, stallMs: 0 }

export class JournalMachine {
  readonly cluster: StripeCluster
  readonly data = new SimDataDirectory('/data')
  readonly disks: readonly SimDirectory[]
  readonly said: string[] = []
  readonly keys: string[] = []
  clusterId = ''
  intervalMs = 3_600_000
  /** While this is false, no journal reaches the meta node. */
  hasFeed = true
  large: KeeperOptions['large']
  /** Each backup is checked against the one before it. */
  isChecked = false
  restartsMember = true
  /** The events in the server's log. */
  readonly logged: string[] = []
  readonly tasks: TaskRegistry
  readonly #env
  #stop = new AbortController()
  #running = Promise.resolve()

  constructor(cluster: StripeCluster, disks: number) {
    const { world, net } = cluster
    const [host, random] = [living('server'), new Seeded(7)]
    const [clock, log] = [simClock(world, host), simLog(world, host.id, ({ event }) => void this.logged.push(event))]
    this.tasks = new TaskRegistry(clock)
    this.#env = { clock, log, tasks: this.tasks, entropy: simEntropy(random), hasher: simHasher, net: net.client(host) }
    this.cluster = cluster
    this.disks = Array.from(
      { length: disks },
      (_, i) => new SimDirectory(`/disk${i}`, random, new SimDevice(world, random, times, 2 ** 34)),
    )
    this.meta.crash()
    this.meta.stores = (entropy) => this.data.at('meta').metaStores(entropy, this.meta.host)
    this.meta.start()
  }

  get meta() {
    return this.cluster.metas[0]!
  }

  async keep(): Promise<void> {
    const { store } = this.cluster
    const clusterId = (this.clusterId = await store.admin.clusterId())
    const identity = { diskId: 'd'.repeat(32), clusterId, nodeId: 's1', clusterIncarnation: 1 }
    const encoded = encodeIdentity(identity, (from, into, at) => simHasher.sumInto(from, into, at))
    for (const { files } of this.disks) files.replace('identity', encoded)
    const net: MemberLink['net'] = {
      open: (address, method) => this.#env.net.open(this.hasFeed ? address : '10.9.9.9:1', method),
    }
    const member = { net, address: this.meta.address, clusterId }
    const places = { data: this.data.port(this.#env.entropy), disks: this.disks.map((disk) => disk.diskPort()) }
    const restartMember = (): Promise<void> => this.#restartMember()
    const check = this.isChecked ? { memberId: this.meta.host.id, restartMember, quietMs: 30_000 } : undefined
    this.#stop = new AbortController()
    await new Promise<void>((onReady) => {
      const options = { store, machine: 'one', member, intervalMs: this.intervalMs, onReady, ...places }
      this.#running = runKeeper(this.#env, { ...options, check, large: this.large }, this.#stop.signal)
    })
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#running
    this.meta.crash()
    this.data.crash()
  }

  async #restartMember(): Promise<void> {
    if (!this.restartsMember) return
    this.meta.crash()
    this.data.crash()
    assert.equal(await this.prepare(), undefined)
    this.meta.start()
  }

  /** Resolves to the message with which the start is refused. */
  prepare(): Promise<string | undefined> {
    const assignment = { member: { id: this.meta.host.id, state: 'member' }, members: [] } as const
    const places = { data: this.data.port(this.#env.entropy), disks: this.#backupDisks(this.disks) }
    return prepareMetadata({ ...places, assignment, say: (line) => this.said.push(line) })
  }

  async start(): Promise<void> {
    assert.equal(await this.prepare(), undefined)
    this.meta.start()
    await this.cluster.ready()
    await this.keep()
  }

  async put(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const key = `key-${this.keys.length}`
      await this.cluster.put(key, 0.01)
      this.keys.push(key)
    }
  }

  /** The files of a disk that end with `suffix`, oldest first. */
  names(suffix: string, disk = 0): string[] {
    return this.disks[disk]!.backups.names.filter((name) => name.endsWith(suffix)).sort()
  }

  /** The state that a restore would get from these disks now. */
  async replay(disks = this.disks): Promise<RebuiltState> {
    const options = { disks: this.#backupDisks(disks.map((disk) => disk.copy())), clusterId: this.clusterId }
    const scratch = new SimDirectory('/scratch').kvPort(offlineProcess())
    return (await rebuildState(scratch, 'state', { ...options, incarnation: 1, accepts: () => true }))!
  }

  async assertCurrent(disks = this.disks): Promise<void> {
    await this.cluster.sleep(3000)
    const expected = this.meta.node!.applied()
    assert.equal((await this.replay(disks)).applied.digest, expected.digest)
  }

  #backupDisks(disks: readonly SimDirectory[]): BackupDisk[] {
    return disks.map((disk) => new BackupDisk(this.#env, disk.diskPort()))
  }
}

export function onMachine(
  { disks = 1, ...options }: StripeClusterOptions & { disks?: number },
  work: (machine: JournalMachine, cluster: StripeCluster) => Promise<void>,
): () => Promise<void> {
  return async () => {
    const cluster = new StripeCluster({ nodes: 3, config: (config) => ({ ...config, gcGraceMs: 1000 }), ...options })
    const machine = new JournalMachine(cluster, disks)
    await cluster.run(async () => {
      await cluster.ready()
      await cluster.store.buckets.create(bucket)
      await machine.keep()
      await work(machine, cluster)
    })
  }
}

export function flip({ backups }: SimDirectory, name: string, at: number): void {
  const bytes = backups.peek(name)!.slice()
  bytes[at]! ^= 4
  backups.replace(name, bytes)
}
