/**
 * Starts the child that does the I/O in one directory, and sends it calls. A call to a hung mount blocks its thread
 * forever, and then keeps its process from ending. So that process is not ours.
 *
 * It has a socket and no pipe, because a process with direct I/O starts its children through the spawner.
 */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { Semaphore } from '../../../base/async/semaphore.ts'
import { withRunningTimeout } from '../../../base/async/timeout.ts'
import { StoreError } from '../../../model/errors.ts'
import { readInto } from '../../net/sockets.ts'
import type { Child } from '../../system/child-run.ts'
import { processClock } from '../../system/clock.ts'
import { startChild } from '../../system/spawner.ts'
import { type Call, frameReader, proofBytes, type Reply, secretVariable, sendFrame } from './frames.ts'

/** As many as the child has threads. */
const callsMax = 4

export interface Answer extends Reply {
  readonly body: Uint8Array
}

export class DirectoryChild {
  /** Resolves when the process is gone, which a hung disk can delay forever. */
  readonly ended: Promise<unknown>
  readonly #path: string
  readonly #server = createServer({ noDelay: true, pauseOnConnect: true }, (socket) => this.#admit(socket))
  readonly #secret = randomBytes(proofBytes).toString('hex')
  readonly #sockets = new Set<Socket>()
  /** A 'data' event would bring a fresh buffer for each 64 KiB. */
  readonly #received = Buffer.allocUnsafeSlow(256 * 1024)
  readonly #turns = new Semaphore(callsMax)
  readonly #waiting = new Map<number, (answer: Answer | undefined) => void>()
  readonly #connected: Promise<Socket | undefined>
  #onConnected: (socket: Socket | undefined) => void = () => undefined
  #child: Child | undefined
  #failure: StoreError | undefined
  #lastId = 0

  constructor(path: string) {
    this.#path = path
    this.#connected = new Promise((resolve) => {
      this.#onConnected = resolve
    })
    this.ended = this.#run()
      .catch(String)
      .then((how) => this.close(this.#unavailable(`its process ended: ${how}`)))
  }

  /** A call without an answer in `limitMs` closes the child. */
  async send(call: Call, limitMs: number, body: readonly Uint8Array[] = []): Promise<Answer> {
    const release = await this.#turns.acquire()
    try {
      const answer = await withRunningTimeout(processClock, limitMs, this.#exchange(call, body), () =>
        this.close(this.#unavailable(`it has not answered for ${limitMs / 1000} s: check its disk or share`)),
      )
      if (answer) return answer
      throw this.#failure as StoreError
    } finally {
      release()
    }
  }

  close(reason: StoreError): undefined {
    if (this.#failure !== undefined) return
    this.#failure = reason
    this.#child?.kill()
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    this.#onConnected(undefined)
    for (const resolve of this.#waiting.values()) resolve(undefined)
  }

  #unavailable(why: string): StoreError {
    return new StoreError('UNAVAILABLE', `cannot use the directory ${this.#path}: ${why}`)
  }

  async #run(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    if (this.#failure !== undefined) {
      this.#server.close()
      return 'it was not needed'
    }
    const { port } = this.#server.address() as AddressInfo
    const program = fileURLToPath(new URL('program.js', import.meta.url))
    const args = ['--v8-pool-size=1', program, String(port)]
    // The keys and the memory tuning of this process are not for the child.
    const env = { LD_LIBRARY_PATH: process.env['LD_LIBRARY_PATH'], [secretVariable]: this.#secret }
    this.#child = startChild(process.execPath, args, env)
    return (await this.#child.ended).output.trim()
  }

  #admit(accepted: Socket): void {
    let take = (proof: Buffer): void => {
      if (String(proof) !== this.#secret.slice(0, proofBytes)) return void socket.destroy()
      this.#server.close()
      const onAnswer = (reply: Reply, body: Uint8Array): void => this.#waiting.get(reply.id)?.({ ...reply, body })
      take = frameReader(Buffer.allocUnsafeSlow.bind(Buffer), onAnswer)
      socket.write(this.#secret.slice(proofBytes))
      this.#onConnected(socket)
    }
    const socket = readInto(accepted, {
      next: () => this.#received,
      got: (count) => take(this.#received.subarray(0, count)),
      take: (bytes) => take(bytes),
    })
    this.#sockets.add(socket)
    socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket))
    socket.resume()
  }

  async #exchange(call: Call, body: readonly Uint8Array[]): Promise<Answer | undefined> {
    const socket = await this.#connected
    if (socket === undefined || this.#failure !== undefined) return undefined
    const id = ++this.#lastId
    return new Promise<Answer | undefined>((resolve) => {
      this.#waiting.set(id, resolve)
      sendFrame(socket, { id, call }, body)
    }).finally(() => this.#waiting.delete(id))
  }
}
