/**
 * Faults for a cluster of real processes under load: kills, pauses, partitions and clock jumps. Each fault is healed at
 * its end, and affects at most a minority unless its name says otherwise.
 */

import { writeFile } from 'node:fs/promises'
import { existsSync } from 'node:fs'
import type { Prng } from '../../../src/base/prng.ts'
import type { TestCluster } from '../cluster.ts'
import { until } from '../processes.ts'

/** One kind of fault. `run` resolves when it is healed. */
export interface ClusterFault {
  readonly name: string
  /** Always ends with another leader, so with a higher term. */
  readonly elects?: true
  readonly run: (world: World) => Promise<void>
}

const libraries = [
  '/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1',
  '/usr/lib/aarch64-linux-gnu/faketime/libfaketime.so.1',
  '/usr/lib/faketime/libfaketime.so.1',
  '/usr/lib64/faketime/libfaketime.so.1',
]
/** libfaketime of this machine; undefined where it is not installed (Debian: package faketime). */
export const faketimeLibrary: string | undefined = libraries.find((path) => existsSync(path))

/** Environment that lets a node's wall clock be set through `path`; its monotonic clock stays true. */
export function faketimeEnv(library: string, path: string): Record<string, string> {
  return {
    LD_PRELOAD: library,
    FAKETIME_TIMESTAMP_FILE: path,
    FAKETIME_NO_CACHE: '1',
    FAKETIME_DONT_FAKE_MONOTONIC: '1',
    DONT_FAKE_MONOTONIC: '1',
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((done) => setTimeout(done, ms))
}

/** The cluster that faults act on. */
export class World {
  readonly cluster: TestCluster
  readonly random: Prng
  /** Minimum and maximum duration of a fault. */
  readonly lastMs: readonly [number, number]
  /** File that sets the wall clock of each meta node, where the cluster was started under libfaketime. */
  readonly clocks: ReadonlyMap<string, string>

  constructor(
    cluster: TestCluster,
    random: Prng,
    lastMs: readonly [number, number],
    clocks: ReadonlyMap<string, string> = new Map(),
  ) {
    this.cluster = cluster
    this.random = random
    this.lastMs = lastMs
    this.clocks = clocks
  }

  get ids(): string[] {
    return this.cluster.nodes.filter((node) => node.kind === 'meta').map((node) => node.id)
  }

  async leader(): Promise<string> {
    return await this.cluster.leader()
  }

  async follower(): Promise<string> {
    const leader = await this.leader()
    const others = this.ids.filter((id) => id !== leader)
    return others[this.random.below(others.length)] as string
  }

  /** As many followers as a minority has. */
  async minority(): Promise<string[]> {
    const leader = await this.leader()
    const others = this.ids.filter((id) => id !== leader)
    const count = Math.floor((this.ids.length - 1) / 2)
    const from = this.random.below(others.length)
    return Array.from({ length: count }, (_, i) => others[(from + i) % others.length] as string)
  }

  /** With `leader`, also waits for another leader. That takes longer after recent silences that ended by themselves. */
  async wait(leader?: string): Promise<void> {
    const [least, most] = this.lastMs
    await sleep(least + this.random.unit() * (most - least))
    if (leader === undefined) return
    const others = this.ids.filter((id) => id !== leader)
    await until(`another leader than ${leader}`, async () => {
      const seen = await Promise.all(others.map(async (id) => await this.cluster.gauges(id)))
      return seen.some((gauges) => gauges.get('holdfast_raft_is_leader') === 1)
    })
  }

  async kill(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map(async (id) => await this.cluster.kill(id)))
    await this.wait()
    for (const id of ids) this.cluster.startNode(id)
  }

  async pause(ids: readonly string[], leader?: string): Promise<void> {
    for (const id of ids) process.kill(this.cluster.pid(id), 'SIGSTOP')
    try {
      await this.wait(leader)
    } finally {
      for (const id of ids) process.kill(this.cluster.pid(id), 'SIGCONT')
    }
  }

  /** Holds the traffic that `make` blocks. Afterwards it is delivered late, or half the time dropped. */
  async partition(make: () => void, leader?: string): Promise<void> {
    make()
    await this.wait(leader)
    this.cluster.links.heal(this.random.chance(0.5))
  }

  /** Moves a node's wall clock by so many seconds, then back. */
  async jump(id: string, seconds: number): Promise<void> {
    const file = this.clocks.get(id)
    if (file === undefined) throw new Error(`${id} does not run under libfaketime`)
    await writeFile(file, `${seconds < 0 ? '' : '+'}${seconds}s\n`)
    await this.wait()
    await writeFile(file, '+0s\n')
  }
}

const killLeader: ClusterFault = {
  name: 'kill -9 of the leader',
  elects: true,
  run: async (w) => await w.kill([await w.leader()]),
}
const killFollower: ClusterFault = {
  name: 'kill -9 of a follower',
  run: async (w) => await w.kill([await w.follower()]),
}
const pauseLeader: ClusterFault = {
  name: 'SIGSTOP of the leader',
  elects: true,
  run: async (w) => {
    const leader = await w.leader()
    await w.pause([leader], leader)
  },
}
const isolateLeader: ClusterFault = {
  name: 'the leader cut off from the others',
  elects: true,
  run: async (w) => {
    const leader = await w.leader()
    await w.partition(() => w.cluster.links.isolate(leader), leader)
  },
}
const deafLeader: ClusterFault = {
  name: 'the leader sends and hears nothing',
  elects: true,
  run: async (w) => {
    const leader = await w.leader()
    await w.partition(() => w.cluster.links.deafen(leader), leader)
  },
}
const muteFollower: ClusterFault = {
  name: 'a follower hears and nobody hears it',
  run: async (w) => {
    const follower = await w.follower()
    await w.partition(() => w.cluster.links.mute(follower))
  },
}

/** The most important faults, for a short run. */
export const shortFaults: readonly ClusterFault[] = [
  isolateLeader,
  killLeader,
  pauseLeader,
  deafLeader,
  killFollower,
  muteFollower,
]

/** All kinds but those that need libfaketime. */
export const troubles: readonly ClusterFault[] = [
  ...shortFaults,
  { name: 'kill -9 of a minority', run: async (w) => await w.kill(await w.minority()) },
  { name: 'kill -9 of all', elects: true, run: async (w) => await w.kill(w.ids) },
  { name: 'SIGSTOP of a follower', run: async (w) => await w.pause([await w.follower()]) },
  { name: 'SIGSTOP of all', run: async (w) => await w.pause(w.ids) },
  {
    name: 'SIGSTOP of the leader while a follower is killed',
    run: async (w) => {
      const [leader, follower] = [await w.leader(), await w.follower()]
      await Promise.all([w.pause([leader]), w.kill([follower])])
    },
  },
  {
    name: 'the leader cut off with a minority',
    elects: true,
    run: async (w) => {
      const leader = await w.leader()
      const with_ = (await w.minority()).slice(1)
      await w.partition(() => w.cluster.links.isolate(leader, ...with_), leader)
    },
  },
  {
    name: 'only one node reaches the others',
    run: async (w) => {
      const bridge = await w.follower()
      const others = w.ids.filter((id) => id !== bridge)
      await w.partition(() => {
        for (const a of others) for (const b of others) if (a !== b) w.cluster.links.block(a, b)
      })
    },
  },
  {
    name: 'slow links and resets',
    run: async (w) => {
      w.cluster.links.delayAll(20)
      await w.wait()
      w.cluster.links.cut()
      await w.wait()
      w.cluster.links.heal()
    },
  },
]

/** For clusters under libfaketime. */
export const clockFaults: readonly ClusterFault[] = [
  { name: "the leader's clock an hour ahead", run: async (w) => await w.jump(await w.leader(), 3600) },
  { name: "the leader's clock an hour behind", run: async (w) => await w.jump(await w.leader(), -3600) },
  {
    name: 'a follower two minutes ahead takes over',
    run: async (w) => {
      const [leader, follower] = [await w.leader(), await w.follower()]
      await Promise.all([w.jump(follower, 120), w.kill([leader])])
    },
  },
]
