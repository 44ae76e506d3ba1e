/**
 * `admin.backup`: streams a metadata backup from one meta node, verifying it on the way.
 *
 * Followers are tried before the busier leader. If a node fails midway, the next one starts from the beginning, because
 * two nodes' snapshots differ.
 *
 * Invariants: a stream that ends without an error is a complete, intact backup. At most a few messages are buffered.
 */

import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { hostOf } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods } from '../../wire/methods.ts'
import { preferHosts } from '../transport/addresses.ts'
import type { BackupSummary } from '../api/admin-types.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { abortReason, sleep } from '../call/scope.ts'

const silenceMs = 30_000
/** Messages buffered before the stream is paused. */
const queuedMax = 4
/** Rounds over all nodes, enough to outlast a leader change. */
const roundsMax = 3
const roundMs = 1_000
/** Failures that another round would repeat. */
const securityCodes = ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'TLS_FAILED']

/** Consumes one backup. Called again with a new stream if a node fails midway. */
export type BackupConsumer = (bytes: AsyncIterable<Uint8Array>, progressed?: () => void) => Promise<void>

interface BackupPlan {
  /** The addresses given to the client. */
  readonly seeds: readonly string[]
  readonly from: string | undefined
  readonly progressed: () => void
}

/** Rejects if `take` throws or no node delivers a complete backup. */
export async function backup(
  env: Env,
  meta: MetaCaller,
  { seeds, from, progressed }: BackupPlan,
  take: BackupConsumer,
  signal: AbortSignal,
): Promise<BackupSummary> {
  const near = new Set(seeds.map(hostOf))
  const failures = new Map<string, StoreError>()
  for (let round = 1; ; round++) {
    const { clusterId, meta: members } = await meta.call('status', {}, { signal })
    const sources = inOrder(members, near).sort((a, b) => Number(b.address === from) - Number(a.address === from))
    for (const { id, address } of sources) {
      const source = new Source(env, address, clusterId, signal)
      try {
        await take(source.bytes(progressed), progressed)
        return source.summary()
      } catch (error) {
        if (signal.aborted) throw abortReason(signal)
        // A failure of the consumer, such as a full disk, would recur with the next node.
        if (source.failure === undefined) throw error
        failures.set(id, source.failure)
        env.log.warn('backup from a meta node failed', { node: id, reason: source.failure.message })
      } finally {
        source.close()
      }
    }
    const failed = [...failures.values()]
    const [first] = failed
    if (first !== undefined && failed.every(({ code }) => securityCodes.includes(code))) throw first
    if (round === roundsMax) break
    await sleep(env.clock, roundMs, signal)
  }
  const reasons = [...failures].map(([id, { message }]) => `${id}: ${message}`).join('; ')
  const code = [...failures.values()].at(-1)?.code ?? 'UNAVAILABLE'
  throw new StoreError(code, `back up the metadata: no meta node delivered a complete backup (${reasons}): try again`)
}

/** Addresses of the reachable followers, then of the leader. */
function inOrder(
  members: readonly holdfast.v1.MetaStatus[],
  near: ReadonlySet<string>,
): { readonly id: string; readonly address: string }[] {
  const able = ['follower', 'leader'].flatMap((role) =>
    members.filter((one) => one.reachable && (!one.logFault || role === 'leader') && one.role === role),
  )
  return able.flatMap(({ id, addresses }) => preferHosts(addresses, near).map((address) => ({ id, address })))
}

/** A backup stream from one node. */
class Source {
  readonly #env: Env
  readonly #stream: Duplex<holdfast.v1.Empty.$Properties, holdfast.v1.BackupPiece>
  readonly #clusterId: string
  readonly #signal: AbortSignal
  readonly #queue: Uint8Array[] = []
  #closed = false
  #wake: () => void = () => {}
  #head: BackupHead | undefined
  #fileBytes = 0
  /** Set when the node failed to deliver a complete backup. */
  failure: StoreError | undefined

  constructor(env: Env, address: string, clusterId: string, signal: AbortSignal) {
    this.#env = env
    this.#clusterId = clusterId
    this.#signal = signal
    this.#stream = env.net.open(address, metaMethods.backup)
    this.#stream.onMessage(({ data }) => {
      this.#queue.push(data)
      if (this.#queue.length >= queuedMax) this.#stream.pause()
      this.#wake()
    })
    this.#stream.onClose((error) => {
      this.failure ??= error
      this.#closed = true
      this.#wake()
    })
    this.#stream.onEnd(() => this.#stream.end())
    this.#stream.send({})
  }

  summary(): BackupSummary {
    if (this.#head === undefined) throw new StoreError('INTERNAL', 'back up the metadata: the bytes were not taken')
    return { ...this.#head, fileBytes: this.#fileBytes }
  }

  async *bytes(progressed: () => void): AsyncGenerator<Uint8Array, void, void> {
    const { hasher } = this.#env
    const reader = new BackupReader((from, into, at) => hasher.sumInto(from, into, at))
    const stop = (): void => this.#wake()
    this.#signal.addEventListener('abort', stop, { once: true })
    try {
      for (let data = await this.#next(); data !== undefined; data = await this.#next()) {
        this.#check(() => {
          for (const part of reader.push(data as Uint8Array)) if (part.kind === 'head') this.#take(part.head)
        })
        this.#fileBytes += data.length
        progressed()
        yield data
      }
      this.#check(() => reader.finish())
    } finally {
      this.#signal.removeEventListener('abort', stop)
    }
  }

  /** Call this even if `bytes` was never read. */
  close(): void {
    if (!this.#closed) this.#stream.destroy()
  }

  #take(head: BackupHead): void {
    if (head.clusterId !== this.#clusterId) {
      throw new StoreError(
        'WRONG_CLUSTER',
        `the backup is from cluster ${head.clusterId}: check the addresses of the meta nodes`,
      )
    }
    this.#head = head
  }

  /** Attributes invalid bytes to the node, not to the consumer. */
  #check(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.failure = asStoreError(error, 'check the backup')
      throw this.failure
    }
  }

  async #next(): Promise<Uint8Array | undefined> {
    let timer: Timer | undefined
    try {
      for (;;) {
        if (this.#signal.aborted) throw abortReason(this.#signal)
        const data = this.#queue.shift()
        if (data !== undefined) {
          this.#stream.resume()
          return data
        }
        if (this.failure !== undefined) throw this.failure
        if (this.#closed) return undefined
        timer ??= this.#env.clock.after(silenceMs, () => {
          this.failure ??= new StoreError('TIMEOUT', `the node sent nothing for ${silenceMs} ms`)
          this.#wake()
        })
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      }
    } finally {
      timer?.cancel()
    }
  }
}
