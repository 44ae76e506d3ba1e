/** Three real meta nodes and SDK clients in virtual time. They need no storage node, because the objects are empty. */

import type { MetaConfig } from '../../../src/config/types.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import type { MetaNode } from '../../../src/meta/meta.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { AuditEntry, NodeSecurity } from '../../../src/ports/security/node-security.ts'
import type { NewJob } from '../../../src/sdk/api/replication/job-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { killProcess, type SimContext } from '../../../src/sim/cluster/context.ts'
import { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import { type SimProcess, simClock, World } from '../../../src/sim/world/clock.ts'
import { SimNet } from '../../../src/sim/world/net.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { type LoggedEvent, simEntropy, simHasher, simLog, simMetrics } from '../../../src/sim/world/sinks.ts'
import { turns } from '../../../tools/turns.ts'
import { ignore, living } from '../../sim/living.ts'

export const rule = { kind: 'replication', name: 'photos' } as const
export const newRule: NewJob = { ...rule, bucket: 'photos', target: 'far/copy', spec: '{}', state: '{}', flows: [] }

export const lifecycleDayMs = 5000

const peers = [1, 2, 3].map((number) => ({ id: `m${number}`, address: `10.0.0.${number}:7400` }))

function configOf({ id, address }: (typeof peers)[number]): MetaConfig {
  return {
    id,
    listen: address,
    advertise: [address],
    dataDir: `/sim/${id}`,
    peers,
    raft: { tickMs: 100, heartbeatTicks: 3, electionTicks: 10, electionSpreadTicks: 10, leaseReads: false },
    witness: false,
    reserveBytes: 0,
    repair: { waitDegradedMs: 1500, waitAtRiskMs: 500, stopGraceMs: 0, copiesMax: 16, copiesPerNode: 4, stormMs: 5000 },
    placement: { minCopies: 1, minZones: 1, scatterWidth: 0 },
    health: { heartbeatMs: 1000, suspectMs: 3000, downMs: 10_000 },
    gcGraceMs: 3000,
    lifecycleDayMs,
  }
}

export class Site {
  readonly world: World = new World({ turns })
  readonly metas: readonly MetaHost[]
  readonly logged: LoggedEvent[] = []
  readonly audited: AuditEntry[] = []
  /** What the meta nodes get at their next start. */
  keys: Pick<NodeSecurity, 'masterKey' | 'replacesMasterKey'>
  /** The messages that clients have sent on their streams. */
  sent = 0
  readonly store: Store
  readonly #random = new Seeded(1)
  readonly #net: SimNet

  constructor(masterKey: Uint8Array | undefined, hasWitness = false) {
    this.keys = { masterKey }
    const faults = { delayMinMs: 0.5, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
    this.#net = new SimNet(this.world, this.#random.fork('net'), faults)
    // A meta host uses no more of it until a simulation checks its invariants.
    const context = {
      world: this.world,
      net: this.#net,
      random: this.#random,
      env: (host: SimProcess): Env => ({ ...this.#env(host), security: this.#security() }),
      fail: (error: unknown) => {
        throw error
      },
    } as unknown as SimContext
    const times = { writeMs: 0.1, syncMs: 1, stallRate: 0, stallMs: 0 }
    this.metas = peers.map(
      (peer) => new MetaHost(context, { ...configOf(peer), witness: hasWitness && peer === peers.at(-1) }, times, {}),
    )
    for (const meta of this.metas) meta.start()
    this.store = this.client('c1')
  }

  #security(): NodeSecurity {
    return {
      ...this.keys,
      crypto: nodeCrypto,
      audit: { recordsData: false, record: (entry) => void this.audited.push(entry) },
      configured: 'off',
      mode: () => 'off',
      setRecorded: () => Promise.resolve(),
      identity: () => undefined,
      expiresMs: () => undefined,
    }
  }

  #env(host: SimProcess): Env {
    return {
      clock: simClock(this.world, host),
      entropy: simEntropy(this.#random.fork(`${host.id} ${host.incarnation}`)),
      hasher: simHasher,
      net: this.#net.client(host),
      log: simLog(this.world, host.id, (event) => this.logged.push(event)),
      metrics: simMetrics,
    }
  }

  envOf(id: string): Env {
    return this.#env(living(id))
  }

  /** A client process that can crash. */
  process(id: string): { readonly env: Env; readonly kill: () => void } {
    const host = living(id)
    return { env: this.#env(host), kill: () => killProcess(host, this.#net) }
  }

  client(id: string): Store {
    const env = this.envOf(id)
    const open = env.net.open.bind(env.net)
    env.net.open = (...args) => {
      const stream = open(...args)
      const send = stream.send.bind(stream)
      stream.send = (message) => {
        this.sent++
        return send(message)
      }
      return stream
    }
    return createClient(env, { meta: peers.map(({ address }) => address) })
  }

  get leader(): MetaHost & { readonly node: MetaNode } {
    const leader = this.metas.find(({ node }) => node?.status().role === 'leader')
    if (leader === undefined) throw new Error('there is no leader')
    return leader as MetaHost & { readonly node: MetaNode }
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'test', undefined, resolve))
  }

  /** Runs the world until `work` has ended. */
  async run(work: () => Promise<void>): Promise<void> {
    let hasEnded = false
    const working = work().finally(() => (hasEnded = true))
    working.catch(ignore)
    await this.world.run(this.world.nowMs + 3_600_000, ignore, () => hasEnded)
    if (!hasEnded) throw new Error('the test did not end within an hour of virtual time')
    await working
  }
}

/** A test body on a new site with the bucket `photos`. `null`: the meta nodes have no master key. */
export function onSite(
  work: (site: Site) => Promise<void>,
  masterKey: Uint8Array | null = new Uint8Array(32).fill(7),
): () => Promise<void> {
  return () => {
    const site = new Site(masterKey ?? undefined)
    return site.run(async () => {
      await site.sleep(4000)
      await site.store.buckets.create('photos')
      await work(site)
    })
  }
}
