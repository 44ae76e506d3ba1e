/** A gateway whose link is full, on a simulated cluster of three machines. It runs on the first. */

import { expect } from 'chai'
import { unnamedMachine } from '../../../../src/model/disks/machine.ts'
import type { Duplex, NetClient } from '../../../../src/ports/net.ts'
import type { PutOptions, Store } from '../../../../src/sdk/api/types.ts'
import { createClient } from '../../../../src/sdk/client.ts'
import type { SimProcess } from '../../../../src/sim/world/clock.ts'
import { Seeded } from '../../../../src/sim/world/seed.ts'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { storageMethods } from '../../../../src/wire/methods.ts'
import { identityOf, SecureCluster } from '../../../storage/access/kit.ts'
import { content, sha256 } from '../../../support/content.ts'

const chunkBytes = 256 * 1024
const bytesPerMs = 2560
const chunkMs = chunkBytes / bytesPerMs
const inFlight = 10
type Request = holdfast.v1.ChunkRequest.$Properties

class Site {
  readonly cluster = new SecureCluster('required')
  readonly host: SimProcess = this.cluster.clientHost({ tls: true, node: identityOf('meta', 'm1') })
  /** The messages of each stream that wait for the link. They take turns, as TCP connections do. */
  readonly #queues = new Set<{ readonly bytes: number; readonly send: () => void }[]>()
  #isSending = false
  readonly stored = new Map<string, Uint8Array>()
  sentBytes = 0
  limitsLocal = false
  /** The one machine whose link is limited. Default: that of the gateway. */
  onlyLimited: string | undefined
  /** Puts and pulls, on all nodes. */
  begun = 0
  near!: Store
  gateway!: Store

  static async start(machine = 's1', isLinkFull?: () => boolean): Promise<Site> {
    const site = new Site()
    site.near = await site.cluster.start()
    const env = site.cluster.env(site.host)
    const open: NetClient['open'] = (address, method) => {
      const stream = env.net.open(address, method)
      return method.path === storageMethods.chunks.path
        ? site.#limited(
            stream,
            site.onlyLimited ? !address.startsWith(`${site.onlyLimited}:`) : address.startsWith(`${machine}:`),
          )
        : stream
    }
    const options = { meta: site.cluster.metas.map(({ address }) => address), chunkBytes }
    const process = () => ({ kind: 'gateway', id: 'g1', machine: unnamedMachine(machine) }) as const
    site.gateway = createClient({ ...env, net: { ...env.net, open } }, { ...options, process, isLinkFull })
    return site
  }

  #limited<Out, In>(stream: Duplex<Out, In>, isLocal: boolean): Duplex<Out, In> {
    const send = stream.send.bind(stream)
    const queue: { bytes: number; send: () => void }[] = []
    stream.send = (message) => {
      const { putBegin, putData } = message as Request
      if (putBegin) this.begun++
      if ((isLocal && !this.limitsLocal) || (!putData && queue.length === 0)) return send(message)
      queue.push({ bytes: putData?.data?.length ?? 0, send: () => send(message) })
      this.#queues.add(queue)
      this.#sendNext()
      return true
    }
    return stream
  }

  #sendNext(): void {
    const [queue] = this.#queues
    if (queue === undefined || this.#isSending) return
    const { bytes, send } = queue[0]!
    this.#isSending = true
    this.cluster.world.after(bytes / bytesPerMs, 'link', this.host, () => {
      this.sentBytes += bytes
      this.#isSending = false
      queue.shift()
      this.#queues.delete(queue)
      if (queue.length > 0) this.#queues.add(queue)
      send()
      this.#sendNext()
    })
  }

  /** Resolves to the replicas of each commit, and the time that each put took. */
  async load(count: number, options?: PutOptions): Promise<{ durable: number[]; tookMs: number[] }> {
    const { world } = this.cluster
    const results = { durable: [] as number[], tookMs: [] as number[] }
    const write = async (): Promise<void> => {
      while (count-- > 0) {
        const [key, body, startMs] = [`k${this.stored.size}`, content(this.stored.size, chunkBytes), world.nowMs]
        this.stored.set(key, body)
        results.durable.push((await this.gateway.put('photos', key, body, options)).durable ?? 0)
        results.tookMs.push(world.nowMs - startMs)
      }
    }
    await this.cluster.run(Promise.all(Array.from({ length: inFlight }, write)), 600_000)
    return results
  }

  async expectIntact(): Promise<void> {
    for (const [key, body] of this.stored) {
      const bytes = await this.cluster.run(this.near.get('photos', key).then((object) => object.bytes()))
      expect(sha256(bytes), key).to.equal(sha256(body))
    }
  }
}

describe('puts over a full link', () => {
  for (const [client, machine, times] of [
    ['a gateway', 's1', 1],
    ['a client without a disk', 'other', 2],
  ] as const) {
    it(`leave ${client} ${times === 1 ? 'once' : 'twice'}, and no replica is written again (rule 10)`, async () => {
      const site = await Site.start(machine)
      await site.load(100)
      expect(site.sentBytes / chunkBytes / 100).to.be.within(times, times + 0.25)
      await site.cluster.pass(15_000)
      const { chunks } = await site.cluster.run(site.near.admin.status())
      expect([site.begun, chunks.full, site.cluster.logs.filter(({ event }) => /repair|cop/.test(event))]).to.eql([
        300,
        100,
        [],
      ])
      await site.expectIntact()
    })
  }

  it('are relayed from the first chunk of a later burst, and a small put passes them', async () => {
    const site = await Site.start()
    await site.load(30)
    await site.cluster.pass(120_000)
    site.sentBytes = 0
    const { world } = site.cluster
    let smallMs = Number.NaN
    world.after(2 * chunkMs, 'small put', undefined, () => {
      const startMs = world.nowMs
      site.gateway.put('photos', 'small', 'text').then(
        () => (smallMs = world.nowMs - startMs),
        () => undefined,
      )
    })
    await site.load(20)
    expect(site.sentBytes / chunkBytes).to.be.within(20, 20.01)
    expect(smallMs).to.be.below(3 * chunkMs)
  })

  it('are not relayed if the sends to the own machine are as slow, as on busy cores', async () => {
    const site = await Site.start()
    site.limitsLocal = true
    await site.load(40)
    expect(site.sentBytes / chunkBytes).to.equal(3 * 40)
  })

  it('do not wait for the one node whose own link is slow', async () => {
    const site = await Site.start()
    site.onlyLimited = 's3'
    const { tookMs } = await site.load(60)
    await site.cluster.pass(20_000)
    let metMs = Number.NaN
    const onProgress = (): void => void (metMs = site.cluster.world.nowMs)
    for (let put = 0; put < 6; put++) {
      const beganMs = site.cluster.world.nowMs
      await site.cluster.run(site.gateway.put('photos', `lone-${put}`, content(put, chunkBytes), { onProgress }))
      expect(metMs - beganMs, `put ${put}`).to.be.below(chunkMs)
    }
    expect(Math.max(...tookMs)).to.be.below(inFlight * chunkMs)
  })

  it('are sent to each node if the nodes cannot reach each other (rule 10)', async () => {
    const site = await Site.start()
    const [, second, third] = site.cluster.storages.map(({ host }) => host)
    site.cluster.net.cut(second!, third!)
    site.cluster.net.cut(third!, second!)
    expect([...new Set((await site.load(40, { write: 'all' })).durable)]).to.eql([3])
    await site.expectIntact()
  })

  async function loadWithFault(seed: number, isLinkFull?: () => boolean): Promise<{ meanMs: number; worstMs: number }> {
    const [site, random] = [await Site.start('s1', isLinkFull), new Seeded(seed)]
    const { net, world, storages } = site.cluster
    const lost = storages[seed % 3]!
    const silence = (): void => {
      for (const other of [site.host, ...storages.map(({ host }) => host)]) {
        net.cut(other, lost.host)
        net.cut(lost.host, other)
      }
    }
    await site.load(inFlight)
    world.after(1000 + 1000 * random.unit(), 'fault', undefined, seed <= 3 ? silence : () => lost.crash())
    const { durable, tookMs } = await site.load(40)
    expect(Math.min(...durable)).to.equal(2)
    await site.expectIntact()
    return { meanMs: tookMs.reduce((sum, ms) => sum + ms) / tookMs.length, worstMs: Math.max(...tookMs) }
  }

  for (let seed = 1; seed <= 6; seed++) {
    it(`take less time than without a relay if a machine fails in the middle of one, with seed ${seed}`, async () => {
      const [direct, relayed] = [await loadWithFault(seed, () => false), await loadWithFault(seed)]
      expect(relayed.meanMs).to.be.below(direct.meanMs)
      // After a crash, a commit may wait for the replica that was to be pulled from that machine.
      expect(relayed.worstMs).to.be.below(direct.worstMs + (seed <= 3 ? 0 : 1000))
    })
  }
})
