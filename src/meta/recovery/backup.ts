/**
 * Streams a consistent metadata backup while the node keeps serving. Any member with a state can provide one, to spare
 * the leader, and it includes everything acknowledged before the call. It is read at the caller's pace, in constant
 * memory. A caller that stops reading is disconnected, because an open image blocks space reclamation.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex, NetServer } from '../../ports/net.ts'
import { type BackupHead, BackupWriter } from '../../core/meta/schema/backup-format.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods } from '../../wire/methods.ts'
import type { ConnectionGuard, Guard } from '../access/guard.ts'
import { Caller } from '../rpc/callers.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { linearizable } from '../rpc/handlers.ts'
import { IdleGuard, idleMs } from '../peers/idle-guard.ts'
import type { MetaMachine } from '../state/machine.ts'

/** Limit on concurrent backups. */
const backupsMax = 2
const messageBytesMax: number = 512 * 1024

type Stream = Duplex<holdfast.v1.BackupPiece.$Properties, holdfast.v1.Empty>

export interface BackupDeps extends Omit<HandlerDeps, 'env' | 'machine' | 'minZones'> {
  readonly env: Pick<Env, 'clock' | 'metrics' | 'hasher' | 'log'>
  readonly machine: HandlerDeps['machine'] & Pick<MetaMachine, 'image'>
}

/** Serves backups on `server`. Call the returned function on shutdown to fail the backups in progress. */
export function serveBackups(server: NetServer, deps: BackupDeps, guard?: Guard): () => void {
  const running = new Set<BackupStream>()
  let stopped = false
  const refusal = (): StoreError | undefined => {
    if (stopped) return stopping()
    if (running.size < backupsMax) return undefined
    return new StoreError(
      'OVERLOADED',
      `back up the metadata: this meta node is already running ${running.size} backups`,
    )
  }
  const run = (outlet: BackupStream): Promise<void> => {
    const error = refusal()
    if (error !== undefined) {
      outlet.fail(error)
      return Promise.reject(error)
    }
    running.add(outlet)
    return send(deps, outlet).finally(() => running.delete(outlet))
  }
  /** The backup stops when its caller loses the right to it. */
  const runGuarded = async (outlet: BackupStream, connection: ConnectionGuard): Promise<void> => {
    if (stopped) throw stopping()
    const call = {
      method: metaMethods.backup,
      rule: {},
      request: {},
      ticket: undefined,
      caller: new Caller(),
      trace: 0,
    }
    await connection.run(call, () => {
      const watch = connection.watch(call, (error) => outlet.fail(error))
      return run(outlet).finally(() => watch.cancel())
    })
  }
  server.stream(metaMethods.backup, (stream, context) => {
    let asked = false
    const outlet = new BackupStream(stream, deps.env)
    stream.onMessage(() => {
      if (asked) return
      asked = true
      const sent = guard === undefined ? run(outlet) : runGuarded(outlet, guard.open(context))
      sent.then(
        () => outlet.end(),
        (error: unknown) => outlet.fail(asStoreError(error, 'back up the metadata')),
      )
    })
  })
  return () => {
    stopped = true
    for (const outlet of running) outlet.fail(stopping())
  }
}

function stopping(): StoreError {
  return new StoreError('SHUTTING_DOWN', 'back up the metadata: this meta node is stopping: ask another one')
}

async function send(deps: BackupDeps, outlet: BackupStream): Promise<void> {
  const { env, machine, replicator } = deps
  await linearizable(deps)
  const { applied, cluster, pieces } = await machine.image()
  const { id, peers } = replicator.status()
  const { index, term, objects, bytes, chunks } = applied
  const { clusterId, incarnation, version } = cluster
  const writer = new BackupWriter((from, into, at) => env.hasher.sumInto(from, into, at))
  const members = peers.map((peer) => ({ id: peer.id, addresses: peer.addresses }))
  const createdMs = env.clock.wallMs()
  const head = { clusterId, incarnation, version, index, term, createdMs, node: id, objects, bytes, chunks, members }
  env.log.info('backup begins', { index })
  for await (const part of fileOf(writer, head, pieces)) await outlet.send(part)
  env.log.info('backup sent', { index, tookMs: env.clock.wallMs() - createdMs })
}

/** Yields the backup file. Starts iterating the image first, so that it is closed whenever the reader stops. */
async function* fileOf(
  writer: BackupWriter,
  head: BackupHead,
  pieces: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let begun = false
  for await (const piece of pieces) {
    if (!begun) yield writer.head(head)
    begun = true
    yield writer.piece(piece)
  }
  yield writer.end()
}

/** One backup's outgoing stream, with backpressure and an idle timeout. */
class BackupStream {
  readonly #stream: Stream
  readonly #guard: IdleGuard
  #over = false
  #failure: StoreError | undefined
  #drained: () => void = () => {}

  constructor(stream: Stream, env: Pick<Env, 'clock'>) {
    this.#stream = stream
    this.#guard = new IdleGuard(env.clock, () =>
      this.fail(new StoreError('TIMEOUT', `back up the metadata: the client read nothing for ${idleMs} ms`)),
    )
    stream.onDrain(() => this.#drained())
    stream.onClose((error) => {
      this.fail(error ?? new StoreError('CANCELLED', 'back up the metadata: the client disconnected'))
    })
  }

  /** Resolves when more may be sent. Rejects when the caller is gone. */
  async send(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += messageBytesMax) {
      if (this.#failure !== undefined) throw this.#failure
      const ready = this.#stream.send({ data: bytes.subarray(at, at + messageBytesMax) })
      this.#guard.progress()
      if (!ready) {
        await new Promise<void>((resolve) => {
          this.#drained = resolve
        })
      }
    }
    if (this.#failure !== undefined) throw this.#failure
  }

  end(): void {
    this.#over = true
    this.#guard.cancel()
    this.#stream.end()
  }

  fail(error: StoreError): void {
    this.#guard.cancel()
    if (this.#over) return
    this.#over = true
    this.#failure = error
    this.#stream.destroy(error)
    this.#drained()
  }
}
