/**
 * Three local Holdfast meta nodes, each a separate process, and a client that uses the SDK's meta session.
 *
 * A put commits an object without chunks, with the value as user metadata. That is one Raft entry, like a key-value
 * put. A read opens such an object linearizably.
 */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../src/main/index.ts'
import { createNodeEnv } from '../../src/main/compose.ts'
import { NodeProcess } from '../../src/main/supervisor/node-process.ts'
import { MetaClient } from '../../src/sdk/meta/session.ts'
import { toHex } from '../../src/base/bytes.ts'
import type { Connection, Contender, MemberProcess } from './contender.ts'
import { pause } from '../lib/figures.ts'

export const benchBucket = 'bench'

interface Member {
  readonly id: string
  readonly address: string
  readonly process: NodeProcess
}

export interface MetaClusterOptions {
  readonly directory: string
  readonly basePort: number
  /** The name in the results. */
  readonly name?: string | undefined
  /** Further flags of the nodes. */
  readonly flags?: readonly string[] | undefined
  /** Directory for CPU profiles of the nodes, written when they stop. */
  readonly profile?: string | undefined
}

class MetaCluster implements Contender {
  readonly kind = 'holdfast'
  readonly name: string
  readonly #members: readonly Member[]

  constructor({ directory, basePort, name, flags = [], profile }: MetaClusterOptions) {
    mkdirSync(directory, { recursive: true })
    this.name = name ?? this.kind
    const places = [0, 1, 2].map((i) => ({ id: `m${i + 1}`, address: `127.0.0.1:${basePort + i}` }))
    const peers = places.map(({ id, address }) => `${id}=${address}`).join(',')
    this.#members = places.map(({ id, address }) => {
      const args = ['meta', '--id', id, '--listen', address, '--data', join(directory, id), '--peers', peers, ...flags]
      const nodeFlags =
        profile === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profile, '--cpu-prof-name', `${id}.cpuprofile`]
      return { id, address, process: new NodeProcess(id, 'meta', args, directory, { logName: 'meta', nodeFlags }) }
    })
  }

  get members(): readonly MemberProcess[] {
    return this.#members.map(({ id, address, process }) => ({ id, address, pid: process.lastPid }))
  }

  async leader(): Promise<MemberProcess> {
    const store = await connect({ meta: this.members.map((member) => member.address) })
    try {
      const status = await store.admin.status()
      const id = status.meta.find((node) => node.role === 'leader')?.id
      const leader = this.members.find((member) => member.id === id)
      if (leader === undefined) throw new Error('no meta node is the leader')
      return leader
    } finally {
      await store.close()
    }
  }

  async signal(id: string, signal: NodeJS.Signals): Promise<void> {
    this.#member(id).process.signal(signal)
  }

  async restart(id: string): Promise<void> {
    const { process: node } = this.#member(id)
    await node.ended
    node.restart()
  }

  #member(id: string): Member {
    return this.#members.find((member) => member.id === id) as Member
  }

  async stop(): Promise<void> {
    for (const { process: node } of this.#members) {
      node.signal('SIGTERM')
      // The benchmark may have paused it.
      node.signal('SIGCONT')
    }
    await Promise.all(this.#members.map(({ process: node }) => node.ended))
  }
}

/** Runs `work` again until it succeeds, for ten seconds. */
async function retried(work: () => Promise<void>): Promise<void> {
  for (let tries = 0; ; tries++) {
    try {
      await work()
      return
    } catch (error) {
      if (tries === 100) throw error
      await pause(100)
    }
  }
}

/** Starts three nodes and resolves when a bucket could be made. */
export async function startMeta(options: MetaClusterOptions): Promise<Contender> {
  const cluster = new MetaCluster(options)
  const store = await connect({ meta: cluster.members.map((member) => member.address) })
  try {
    await retried(async () => {
      const buckets = await store.buckets.list()
      if (!buckets.some((bucket) => bucket.name === benchBucket)) await store.buckets.create(benchBucket)
    })
    return cluster
  } catch (error) {
    await cluster.stop()
    throw error
  } finally {
    await store.close()
  }
}

/** One session with the leader, found through `addresses`. Puts write `value`. */
export async function connectMeta(addresses: readonly string[], value: string): Promise<Connection> {
  const env = await createNodeEnv({ level: 'error' })
  const client = new MetaClient(env, addresses)
  const never = new AbortController().signal
  const etag = '0'.repeat(16)
  return {
    put: async (key) => {
      const put = { bucket: benchBucket, key, size: 0, etag, copies: 3, write: 'quorum', metadata: { value } }
      const request = { commitId: toHex(env.entropy.bytes(16)), operations: [{ put }] }
      await client.call('commit', request, { signal: never })
    },
    read: async (key) => {
      const reply = await client.call('openObject', { bucket: benchBucket, key }, { signal: never })
      if (reply.object?.metadata['value'] !== value) throw new Error(`${key} holds something else`)
    },
    close: async () => {
      client.close()
      await env.net.close()
    },
  }
}
