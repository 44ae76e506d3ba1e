/** A secure cluster in virtual time, and a client across a link whose messages are counted. */

import type { Clock } from '../../../src/ports/clock.ts'
import type { Duplex, NetClient } from '../../../src/ports/net.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { WanLink } from '../../../src/sdk/wan/wan-link.ts'
import type { RealStorageHost } from '../../../src/sim/cluster/storage-host.ts'
import type { SimProcess } from '../../../src/sim/world/clock.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { storageMethods } from '../../../src/wire/methods.ts'
import { identityOf, SecureCluster } from '../../storage/access/kit.ts'
import { WireMeter } from '../../support/wire-meter.ts'

export const KiB = 1024
export const chunkBytes = 192 * KiB
type Request = holdfast.v1.ChunkRequest.$Properties

export class WanSite {
  readonly cluster = new SecureCluster('required')
  readonly sent = new WireMeter(() => this.cluster.world.nowMs)
  readonly received = new WireMeter(() => this.cluster.world.nowMs)
  /** The failures that storage nodes have answered with. */
  readonly failures: string[] = []
  /** Sees each request to a storage node, and may change it. */
  onRequest: (request: Request, storage: RealStorageHost) => void = () => undefined
  /** The process of `far`. */
  host!: SimProcess
  /** Delays the requests of `far`. It must not decrease. */
  queueMs = 0
  /** The most chunk streams from one storage node to another that awaited their first reply at once. */
  dialsMax = 0
  near!: Store
  far!: Store

  static async start(bytesPerSecond = 0, storages = 3): Promise<WanSite> {
    const site = new WanSite()
    site.#countDials()
    site.near = await site.cluster.start(storages)
    const client = site.cluster.net.client.bind(site.cluster.net)
    site.cluster.net.client = (host) => client((site.host = host))
    site.far = site.connect((clock) => new WanLink(clock, bytesPerSecond, () => undefined))
    return site
  }

  connect(wanOf: (clock: Clock) => WanLink): Store {
    const env = this.cluster.process({ tls: true, node: identityOf('meta', 'm1') })
    const meta = this.cluster.metas.map(({ address }) => address)
    return createClient({ ...env, net: this.#counted(env.net) }, { meta, chunkBytes, wan: wanOf(env.clock) })
  }

  #countDials(): void {
    const client = this.cluster.net.client.bind(this.cluster.net)
    this.cluster.net.client = (host) => {
      const net = client(host)
      const dials = new Set<{ address: string }>()
      const open: NetClient['open'] = (address, method) => {
        if (method.path !== storageMethods.chunks.path) return net.open(address, method)
        const dial = { address }
        dials.add(dial)
        this.dialsMax = Math.max(this.dialsMax, [...dials].filter((one) => one.address === address).length)
        const decodeReply: typeof method.decodeReply = (bytes) => {
          dials.delete(dial)
          return method.decodeReply(bytes)
        }
        return net.open(address, { ...method, decodeReply })
      }
      return this.cluster.storages.some((storage) => storage.host.id === host.id) ? { ...net, open } : net
    }
  }

  #counted(net: NetClient): NetClient {
    const open: NetClient['open'] = (address, method) =>
      net.open(address, {
        ...method,
        encodeRequest: (request) => {
          const storage = this.cluster.storages.find(({ host }) => address.startsWith(`${host.id}:`))
          if (storage !== undefined) this.onRequest(request as Request, storage)
          const bytes = method.encodeRequest(request)
          this.sent.add(bytes.length)
          return bytes
        },
        decodeReply: (bytes) => {
          this.received.add(bytes.length)
          const reply = method.decodeReply(bytes)
          const { failure, sourceFailure } = reply as holdfast.v1.ChunkReply
          for (const one of [failure, sourceFailure]) if (one) this.failures.push(`${one.code}: ${one.message}`)
          return reply
        },
      })
    return { ...net, open: (address, method) => this.#queued(open(address, method)) }
  }

  #queued<Out, In>(stream: Duplex<Out, In>): Duplex<Out, In> {
    const send = stream.send.bind(stream)
    stream.send = (message) => {
      if (this.queueMs === 0) return send(message)
      this.cluster.world.after(this.queueMs, 'queue', this.host, () => void send(message))
      return true
    }
    return stream
  }

  /** Calls `act` for the first request that matches. */
  once(matches: (request: Request) => unknown, act: WanSite['onRequest']): void {
    this.onRequest = (request, storage) => {
      if (!matches(request)) return
      this.onRequest = () => undefined
      act(request, storage)
    }
  }

  /** Resolves to the number of replicas that the commit had. */
  async put(key: string, body: Uint8Array): Promise<number | undefined> {
    return (await this.cluster.run(this.far.put('photos', key, body), 600_000)).durable
  }

  read(key: string, store: Store = this.far): Promise<Uint8Array> {
    return this.cluster.run(
      store.get('photos', key).then((object) => object.bytes()),
      600_000,
    )
  }
}
